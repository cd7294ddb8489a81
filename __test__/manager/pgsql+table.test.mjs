// time limit: 600 s
import { after } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { postgresTable } from "../support/servers.mjs"
import { PATIENT } from "../support/world.mjs"
import { suite } from "./suite.mjs"

watchLeaks({ grace: 120_000 })
const server = await postgresTable(after, { password: true })
suite({ name: "pgsql+table", url: (id, params) => server.url(id, { ...PATIENT, ...params }), listsAll: true })
