// time limit: 600 s
import { after } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { postgres } from "../support/servers.mjs"
import { PATIENT } from "../support/world.mjs"
import { suite } from "./suite.mjs"

watchLeaks({ grace: 120_000 })
const server = await postgres(after, { password: true })
const owned = await postgres(after, { database: "postgres", mayCreate: true }), withTable = { url: (id) => owned.url(id, PATIENT) }
suite({ name: "pgsql", url: (id, params) => server.url(id, { ...PATIENT, ...params }), listsAll: false, withTable })
