// pooler=transaction without max_connections: the cap of three holds delays calls, but neither hangs nor rejects them.
// time limit: 600 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { once } from "node:events"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { freshId } from "../support/world.mjs"
import { manager } from "./managers.mjs"
import { pgbouncer, postgres, waitFor } from "./patient.mjs"

watchLeaks()
const POOLED = { pooler: "transaction" }
const server = await postgres(after, { database: "postgres", marks: true })
const pooler = await pgbouncer(after, server, { config: [ "default_pool_size = 20" ] })
const times = (length, call) => Promise.all(Array.from({ length }, () => call(freshId())))

test("more tasks than the pool has sessions all nest their locks", async (t) => {
    const locks = manager(t, pooler, POOLED)
    const outcomes = await times(24, (name) => locks.withLock(name, () => locks.withLock(freshId(), () => locks.isHeld(name))))
    assert.deepEqual(outcomes, Array(24).fill(true))
})

test("more jobs than the pool has sessions all lock their records", async (t) => {
    const locks = manager(t, pooler, POOLED)
    let records = 0
    await times(24, (name) => locks.once(name, { at: new Date(1000) }, async () => {
        await locks.withLock(freshId(), () => records++)
        await locks.withLock(freshId(), () => records++)
    }))
    assert.equal(records, 48)
})

test("six jobs of one tick run side by side", async (t) => {
    const locks = manager(t, pooler, POOLED)
    let running = 0
    const outcomes = await times(6, (name) => locks.once(name, { at: new Date(1000) }, () => {
        running++
        return waitFor(() => running === 6, { what: "the other jobs" })
    }))
    assert.deepEqual(outcomes.map(({ ran }) => ran), Array(6).fill(true))
})

test("three leaders block no other lock, and warn once of their open transactions", async (t) => {
    const warnings = [], note = ({ code }) => warnings.push(code)
    process.on("warning", note)
    t.after(() => process.off("warning", note))
    const locks = manager(t, pooler, POOLED), stop = new AbortController()
    let terms = 0
    const leaders = times(3, (name) => locks.lead(name, { signal: stop.signal }, ({ signal }) => {
        terms++
        return once(signal, "abort")
    }))
    await waitFor(() => terms === 3, { what: "the terms" })
    assert.equal(await locks.withLock([ "a", "b" ], async () => (await server.admin.locks()).length), 5)
    assert.notEqual(await locks.tryLock("c"), null)
    stop.abort()
    await leaders
    assert.equal(warnings.filter((code) => code === "IPC_MUTEX_POOLED_LEADER").length, 1)
})

test("a hold beyond the cap leaves the pool's last session to the application", async (t) => {
    const small = await pgbouncer(t, server, { config: [ "default_pool_size = 4" ] }), locks = manager(t, small, POOLED)
    await times(3, (name) => locks.lock(name))
    await assert.rejects(locks.tryLock("fourth", { token: false }), { code: "ERR_CONNECT", message: /pool size/ })
    assert.deepEqual(await small.admin.query("SELECT 1"), [ [ "1" ] ])
})

test("a try waits for a connection for longer than connect_timeout", async (t) => {
    // The seventh hold starts 2 s after the sixth. A machine that stands still makes an answer overdue, so the round may repeat.
    await waitFor(async () => {
        const locks = manager(t, pooler, { ...POOLED, connect_timeout: 1.5 })
        const held = await times(7, (name) => locks.tryLock(name).catch(() => null))
        await locks.close().catch(() => {})
        return !held.includes(null)
    }, { what: "seven tries to get their locks" })
})

test("tries that wait for a connection fail when the server is silent", async (t) => {
    const proxy = await startProxy(pooler, t), locks = manager(t, pooler, { ...POOLED, connect_timeout: 1 }, { port: proxy.port })
    await waitFor(() => locks.open().then(() => true, () => false), { what: "a connection" })
    proxy.blackhole()
    await times(200, (name) => assert.rejects(locks.tryLock(name), { code: "ERR_CONNECT" }))
    await proxy.pass()
})
