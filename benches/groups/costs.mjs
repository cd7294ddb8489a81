// What a contended record costs its database, in CPU time per call. `--against` compares two builds.
import { startPgBouncer } from "../../__test__/support/servers.mjs"
import { backlog } from "../harness/contended.mjs"
import { SERVER_TIME, withCpuTime } from "../harness/cpu-time.mjs"
import { RATE } from "../harness/metrics.mjs"
import { onDemand } from "../harness/servers.mjs"

/** A session that closed between two slices would log in during the next one. */
const tableAt = ({ user, host, database, pids }, port) => ({ url: `postgres+table://${user}@${host}:${port}/${database}?idle_timeout=0`, pids })

const PLACES = {
    direct: [ "PostgreSQL", async (serverOf) => {
        const server = await serverOf("pgsqlRecords")
        return tableAt(server, server.port)
    } ],
    pooled: [ "PostgreSQL behind PgBouncer", async (serverOf, opened) => {
        const server = await serverOf("pgsqlRecords"), pooler = await startPgBouncer(server, { config: [ "default_pool_size = 20" ] })
        opened.push(pooler)
        return tableAt(server, pooler.port)
    } ],
    mysql: [ "MariaDB", async (serverOf) => {
        const server = await serverOf("mysql")
        return { url: server.url("", { idle_timeout: 0 }), pids: server.pids }
    } ]
}

const WORK = {
    four: { title: "16 callers share 4 permits", file: "network", name: "semaphore", load: { processes: 4, callers: 4, permits: 4, work: 20 } },
    one: { title: "8 processes share a lock", file: "records", name: "manager", load: { processes: 8, callers: 1, work: 5 } },
    fifty: { title: "200 callers share 50 permits", file: "network", name: "semaphore", load: { processes: 4, callers: 50, permits: 50, work: 50 } }
}

export const group = {
    name: "costs",
    title: "What a contended record costs its server",
    start: onDemand,
    scenarios: Object.entries(PLACES).flatMap(([ where, [ place, reach ] ]) => Object.entries(WORK).map(([ what, { title, file, name, load } ]) => ({
        name: `${where}${what}`, title: `${place}, ${title}`, rounds: 3,
        contenders: [ { role: "ours", label: "ipc-mutex", file, name } ],
        metrics: [ SERVER_TIME, RATE ],
        load: withCpuTime(backlog({ ...load, slice: 600 })),
        reach: async (...given) => ({ ...await reach(...given), permits: load.permits })
    })))
}
