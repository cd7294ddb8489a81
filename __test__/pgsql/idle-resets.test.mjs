// A gateway has dropped the idle connections, and resets each one at its next use.
// time limit: 300 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { freshId } from "../support/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { manager } from "./managers.mjs"
import { pgbouncer, postgres } from "./patient.mjs"

watchLeaks()
const server = await postgres(after, { database: "postgres", marks: true, mayCreate: true })

for (const { mode, table = false, parameters } of [
    {}, { mode: "session" }, { mode: "session", parameters: { max_connections: 2 } },
    { mode: "transaction", parameters: { pooler: "transaction" } }, { mode: "transaction", table: true }
])
    test(`each read succeeds with ${JSON.stringify({ mode, table, ...parameters })}`, async (t) => {
        const front = mode ? await pgbouncer(t, server, { mode, config: [ "default_pool_size = 20" ] }) : server
        const proxy = await startProxy(front, t), name = freshId(), at = new Date(1000)
        const locks = manager(t, front, { idle_timeout: 0, ...parameters }, { port: proxy.port, table })
        await locks.once(name, { at }, () => {})
        const reads = [
            async () => assert.deepEqual(await locks.lastPeriod(name), at),
            async () => assert.equal(await locks.isLocked(name), false),
            async () => assert.equal(await locks.leader(name), null),
            async () => assert.deepEqual((await locks.query()).held, []),
            async () => assert.equal(await locks.reservation(name), null)
        ]
        const all = () => Promise.all(reads.map((read) => read()))
        for (const read of [ ...reads, all ]) {
            await all()
            proxy.resetAtNextUse()
            await read()
        }
        await locks.close()
    })
