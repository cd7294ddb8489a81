// What lastPeriod() costs in a table.
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { postgresTable } from "../support/servers.mjs"
import { manager } from "./world.mjs"

watchLeaks()
const server = await postgresTable(after), { admin, behind } = server
const HOUR = 3_600_000

test("lastPeriod() makes one request, and writes no row", async (t) => {
    const proxy = await startProxy(behind, t), locks = manager(t, behind, {}, { port: proxy.port })
    await locks.open()
    let requests = 0
    proxy.screen((bytes) => bytes.includes("nightly") && requests++)
    assert.equal(await locks.lastPeriod("nightly"), null)
    assert.deepEqual([ requests, await admin.query("SELECT key FROM ipc_mutex.records") ], [ 1, [] ])
})

test("once() waits for an overdue holder, and a try after lastPeriod() does not", async (t) => {
    const locks = manager(t, server), body = JSON.stringify({ v: 1, held: [ { p: "f00d", o: 1, n: 1, ttl: 24 * HOUR } ], queue: [] })
    await locks.open()
    await admin.query(`INSERT INTO ipc_mutex.records VALUES ('lock/job', 'job', 5, ${Date.now() - 18 * HOUR}, '${body}', NULL)`)
    assert.deepEqual([ await locks.lastPeriod("job"), await locks.tryLock("job") ], [ null, null ])
    await assert.rejects(locks.once("job", { every: HOUR, timeout: 1000 }, assert.fail), { code: "ERR_TIMEOUT" })
})

test("a try does not wait for an overdue holder after a once() that was done, or beside a sleeping schedule", async (t) => {
    const locks = manager(t, server), body = JSON.stringify({ v: 1, held: [ { p: "dead", o: 1, n: 1, ttl: 24 * HOUR } ], queue: [] })
    const once = () => locks.once("done", { at: new Date("2026-01-01") }, () => {})
    await once()
    await admin.query("DELETE FROM ipc_mutex.records WHERE key = 'lock/done'")
    for (const name of [ "done", "sleeping" ])
        await admin.query(`INSERT INTO ipc_mutex.records VALUES ('lock/${name}', '${name}', 5, ${Date.now() - 18 * HOUR}, '${body}', NULL)`)
    assert.deepEqual([ await once(), await locks.tryLock("done") ], [ { ran: false, reason: "done" }, null ])

    const schedule = locks.schedule("sleeping", { cron: "0 0 29 2 *" }, assert.fail)
    await locks.nextRun("sleeping")
    assert.equal(await locks.tryLock("sleeping"), null)
    await Promise.all([ locks.shutdown(), schedule ])
})
