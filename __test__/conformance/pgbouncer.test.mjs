// time limit: 900 s
import { after } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { noLeftovers, pgbouncer, postgres } from "../support/servers.mjs"
import { conformance } from "./suite.mjs"
import { PATIENT } from "../support/world.mjs"

// What is left behind may be waited for after the last test.
watchLeaks({ grace: 120_000 })
const server = await postgres(after, { database: "postgres" })
const pooler = await pgbouncer(after, server, { mode: "transaction", config: [ "default_pool_size = 20" ] })
conformance({
    name: "pgbouncer",
    model: "rpm",
    processes: true,
    semaphores: false,
    url: (id, params) => pooler.url(id, { ...PATIENT, pooler: "transaction", ...params }),
    // The pooler keeps its sessions.
    clean: (timeout) => noLeftovers(server, { timeout, connections: false })
})
