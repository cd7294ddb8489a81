// How the body of a record travels to a table: whole while it is small, and else as a difference and a digest.
// time limit: 300 s
import { test } from "node:test"
import assert from "node:assert/strict"
import { manager as mysqlManager } from "../mysql/managers.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { mysql, postgres } from "../support/servers.mjs"
import { manager, many } from "./world.mjs"

watchLeaks()
const STORES = {
    PostgreSQL: [ (t) => postgres(t, { database: "postgres", mayCreate: true }), (t, server, port) => manager(t, server, {}, { port }) ],
    MariaDB: [ (t) => mysql(t, { software: "mariadb" }), (t, server, port) => mysqlManager(t, server, {}, port) ]
}
/** No entry is shorter. */
const ENTRY_BYTES = 120

for (const [ store, [ start, connect ] ] of Object.entries(STORES))
    test(`${store} gets a record of 25 entries whole, and only the change to one of 200`, async (t) => {
        const server = await start(t), proxy = await startProxy(server, t), locks = connect(t, server, proxy.port)
        for (const [ permits, isWhole ] of [ [ 25, true ], [ 200, false ] ]) {
            const semaphore = locks.semaphore(`pool:${permits}`, { permits }), holds = await many(permits, () => semaphore.lock())
            // The first write after a grant adds the token to each new holder.
            await holds.pop().release()
            const before = proxy.bytes.requests
            await holds.splice(10, 1)[0].release()
            const sent = proxy.bytes.requests - before
            assert.equal(sent > permits * ENTRY_BYTES, isWhole, `${sent} bytes for ${permits} entries`)
            const tokens = (list) => list.map(({ token }) => token).sort()
            assert.deepEqual(tokens((await semaphore.query()).held), tokens(holds))
        }
    })
