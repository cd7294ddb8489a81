// time limit: 300 s
import { after, test } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { postgresTable } from "../support/servers.mjs"
import { checkHoldAfterReset } from "./reset.mjs"
import { manager } from "./world.mjs"

watchLeaks()
const server = await postgresTable(after), { admin } = server

test("a lock that is taken after the table was truncated lasts", (t) => {
    const heartbeat = async () => (await admin.query("SELECT version FROM ipc_mutex.records WHERE key LIKE 'beat/%' AND body IS NOT NULL"))[0]?.[0]
    return checkHoldAfterReset(t, (parameters) => manager(t, server, parameters), heartbeat, () => admin.query("TRUNCATE ipc_mutex.records"))
})
