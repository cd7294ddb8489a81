// time limit: 600 s
import { after } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { kubernetes } from "../support/servers.mjs"
import { PATIENT } from "../support/world.mjs"
import { suite } from "./suite.mjs"

watchLeaks({ grace: 120_000 })
const server = await kubernetes(after)
suite({ name: "kubernetes", url: (id, params) => server.url(id, { ...PATIENT, ...params }), listsAll: true, manyNames: 520 })
