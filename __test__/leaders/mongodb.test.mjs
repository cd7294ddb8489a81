// time limit: 600 s
import { after } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { mongodb } from "../support/servers.mjs"
import { suite, urlOf } from "./suite.mjs"

watchLeaks()
const server = await mongodb(after, { password: true, nodes: 1 })
suite("mongodb", urlOf(server))
