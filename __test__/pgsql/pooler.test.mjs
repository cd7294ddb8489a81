// pooler=transaction, behind a real PgBouncer.
// time limit: 600 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { PgClient } from "../support/clients/pg.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { Mutex, freshId, opened, rejection, watch } from "../support/world.mjs"
import { manager } from "./managers.mjs"
import { pgbouncer, postgres, waitFor } from "./patient.mjs"

watchLeaks()
const POOLED = { pooler: "transaction" }
// A stricter default would leave each hold with a snapshot.
const server = await postgres(after, { database: "postgres", config: [ "default_transaction_isolation = 'repeatable read'" ] })
const pooler = await pgbouncer(after, server, { config: [ "default_pool_size = 10" ] })
const pooled = (t, parameters, options) => manager(t, pooler, { ...POOLED, ...parameters }, options)
const queued = () => waitFor(async () => (await server.admin.locks()).some(({ granted }) => !granted), { what: "a waiter in the queue" })
const polling = (locks) => waitFor(async () => (await locks.query()).pending.length > 0, { what: "a waiter" })
const timesOutFor = (locks, name, cause) => waitFor(async () => {
    const error = await rejection(locks.lock(name, { timeout: 600 }))
    return error.code === "ERR_TIMEOUT" && cause.test(error.cause?.message ?? error.cause)
}, { what: `a timeout whose cause matches ${cause}` })

test("pooled and direct holders exclude each other, and tokens grow across both", async (t) => {
    const [ behind, direct, name ] = [ pooled(t), manager(t, server), freshId() ]
    const first = await behind.lock(name)
    assert.equal(await direct.tryLock(name, { shared: true }), null)
    const waiting = direct.lock(name)
    await queued()
    await first.release()
    const second = await waiting
    assert.equal(await behind.tryLock(name), null)
    const third = behind.lock(name)
    await polling(behind)
    await second.release()
    assert.ok(first.token < second.token && second.token < (await third).token)
})

test("readers share a transaction, but do not pass a writer in the server's queue", async (t) => {
    const [ locks, direct, name ] = [ pooled(t), manager(t, server), freshId() ]
    const readers = await Promise.all(Array.from({ length: 20 }, () => locks.lock(name, { shared: true })))
    assert.equal((await server.admin.locks()).length, 1)
    assert.equal(new Set(readers.map(({ token }) => token)).size, 20)
    const writer = direct.lock(name)
    await queued()
    assert.equal(await locks.tryLock(name, { shared: true }), null)
    await Promise.all(readers.map((lock) => lock.release()))
    await writer
})

test("a hold has neither snapshot nor transaction id, so VACUUM and CREATE INDEX CONCURRENTLY go on", async (t) => {
    await server.admin.query("CREATE TABLE orders (id int)")
    await pooled(t).lock(freshId())
    const state = "SELECT backend_xmin IS NULL AND backend_xid IS NULL FROM pg_stat_activity WHERE state = 'idle in transaction'"
    await waitFor(async () => String(await server.admin.query(state)) === "t", { what: "an idle transaction without either" })
    await server.admin.query("CREATE INDEX CONCURRENTLY ON orders (id)")
})

test("the pool's sessions keep no lock and no setting", async (t) => {
    const small = await pgbouncer(t, server, { config: [ "default_pool_size = 2" ] })
    const locks = manager(t, small, POOLED, { label: "job" })
    await locks.withLock(freshId(), () => locks.query())
    assert.deepEqual(await server.admin.locks(), [])
    assert.deepEqual((await server.admin.sessions()).filter(({ application }) => application.startsWith("ipc-mutex ")), [])
    for (let session = 0; session < 2; session++) {
        const client = new PgClient({ host: small.host, port: small.port }, { user: small.user, database: "postgres" })
        t.after(() => client.disconnect())
        // The pooler itself sets these two for each client.
        const changed = "BEGIN; SELECT name FROM pg_settings WHERE source = 'session' AND name NOT IN ('application_name', 'client_encoding')"
        assert.deepEqual(await client.query(changed), [])
    }
})

test("a label stays text, and other processes see it", async (t) => {
    const label = "\\';--$$", name = freshId()
    await pooled(t, {}, { label }).lock(name)
    const [ holder ] = (await (await opened(t, server.url(name))).query()).held
    assert.deepEqual([ holder.pid, holder.label ], [ process.pid, label ])
})

test("the end of a session or of the pooler is a loss, and waiters go on", async (t) => {
    const own = await pgbouncer(t, server)
    const [ holder, waiter, name ] = [ manager(t, own, POOLED), manager(t, own, POOLED), freshId() ]
    const terminate = async () => server.admin.terminate((await server.admin.locks()).map(({ pid }) => pid))
    for (const fault of [ terminate, () => own.restart({ kill: true }) ]) {
        const lock = await holder.lock(name), next = waiter.withLock(name, ({ token }) => token)
        await polling(waiter)
        await fault()
        await waitFor(() => lock.signal.aborted, { what: "the loss" })
        assert.equal(lock.signal.reason.code, "ERR_LOCK_LOST")
        assert.ok(await next > lock.token)
    }
})

test("a silent holder gives up before the server frees its lock", async (t) => {
    const proxy = await startProxy(pooler, t), name = freshId()
    const lock = await pooled(t, { ttl: 4 }, { port: proxy.port }).lock(name)
    proxy.blackhole()
    await manager(t, server).lock(name)
    assert.equal(lock.signal.aborted, true)
    await proxy.pass()
})

test("a statement that fails inside the transaction costs no hold", async (t) => {
    const own = await postgres(t, { database: "postgres" })
    await own.admin.query("CREATE ROLE plain LOGIN; REVOKE SELECT ON pg_locks FROM PUBLIC")
    const mutex = await opened(t, own.url("foo", POOLED, { user: "plain" }))
    const lock = await mutex.lock({ shared: true })
    // A second reader looks into pg_locks for waiting writers.
    await assert.rejects(mutex.tryLock({ shared: true }), { code: "ERR_AUTH" })
    assert.equal((await own.admin.locks()).length, 1)
    await own.admin.query("GRANT SELECT ON pg_locks TO PUBLIC")
    await mutex.withLock({ shared: true }, () => {})
    await lock.release()
})

test("beyond max_connections, requests wait with one warning, and tries and larger sets reject", async (t) => {
    const warnings = [], note = ({ code }) => warnings.push(code)
    process.on("warning", note)
    t.after(() => process.off("warning", note))
    const proxy = await startProxy(pooler, t)
    const locks = pooled(t, { max_connections: 4 }, { port: proxy.port })
    await assert.rejects(locks.lock([ "a", "b", "c", "d" ]), { code: "ERR_SERVER", message: /max_connections=5/ })
    const set = await locks.lock([ "a", "b", "c" ])
    await assert.rejects(locks.tryLock("d"), { code: "ERR_SERVER", message: /max_connections/ })
    await timesOutFor(locks, "d", /max_connections/)
    const fourth = locks.lock("d")
    await polling(locks)
    assert.deepEqual(warnings, [ "IPC_MUTEX_MAX_CONNECTIONS" ])
    assert.ok(proxy.connections() <= 4)
    await set.release()
    await fourth
})

test("calls for several names do not block each other with the connections that they have", async (t) => {
    const locks = pooled(t), taken = await manager(t, server).lock("taken")
    const blocked = watch(locks.withLock([ "taken", "free" ], () => {}))
    await Promise.all(Array.from({ length: 12 }, () => locks.withLock([ freshId(), freshId() ], () => {})))
    assert.equal(blocked.settled, false)
    await taken.release()
    await blocked.promise
})

test("a pool without a session for the token is named as the cause, and acquire() needs none", async (t) => {
    const single = await pgbouncer(t, server, { config: [ "default_pool_size = 1" ] })
    await timesOutFor(manager(t, single, POOLED), "foo", /pool size/)
    const mutex = await opened(t, single.url("foo", POOLED))
    await mutex.acquire()
    await mutex.release()
})

test("locks that wait for their tokens do not clog a pool that is smaller than the fleet", async (t) => {
    const small = await pgbouncer(t, server, { config: [ "default_pool_size = 4" ] })
    const fleet = Array.from({ length: 6 }, () => manager(t, small, POOLED)), last = new Map()
    await Promise.all(fleet.map((locks) => locks.open()))
    await Promise.all(fleet.flatMap((locks, number) => Array.from({ length: 6 }, (_, call) => locks.withLock(`crowd:${(number * 6 + call) % 20}`, (lock) => {
        assert.ok(lock.token > (last.get(lock.name) ?? 0n))
        last.set(lock.name, lock.token)
    }))))
    assert.equal(last.size, 20)
})

test("steal, a pooler in statement mode and a replica are refused", async (t) => {
    await assert.rejects(pooled(t).lock("foo", { steal: true }), { code: "ERR_SERVER", message: /steal .*pooler=transaction/ })
    const statements = await pgbouncer(t, server, { mode: "statement" })
    await assert.rejects(manager(t, statements, POOLED).open(), { code: "ERR_SERVER", message: /statement pooling/ })
    await assert.rejects(manager(t, await postgres(t, { standby: true }), POOLED).open(), { code: "ERR_SERVER", message: /replica/ })
})

test("interruptible calls are refused, because their holds could fill the pool before they have read their interrupts", async (t) => {
    const locks = pooled(t), refusal = { code: "ERR_SERVER", message: /interrupts .*pooler=transaction.*postgres\+table:/ }
    await assert.rejects(locks.lock("foo", { interruptible: true }), refusal)
    await assert.rejects(locks.withLock("foo", { interrupt: true }, assert.fail), refusal)
    assert.equal(await locks.withLock("foo", { interruptible: false }, () => "ran"), "ran")
})

test("without the option, the refusal names it; Prisma's pgbouncer=true means the same", async (t) => {
    await assert.rejects(manager(t, pooler).open(), { code: "ERR_SERVER", message: /pooler=transaction/ })
    const locks = new Mutex.LockManager(`postgres+advisory://${pooler.user}@127.0.0.1:${pooler.port}/postgres?pgbouncer=true&connect_timeout=30&ttl=60`)
    t.after(() => locks.close())
    assert.equal(await locks.withLock("foo", async () => (await server.admin.locks()).length), 1)
})
