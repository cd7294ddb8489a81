// Locks on PostgreSQL that are taken from whoever has them: the holder's process lets go.
// time limit: 600 s
import assert from "node:assert/strict"
import { test } from "node:test"
import { isDeepStrictEqual } from "node:util"
import { legacyNumber as pgsqlKey } from "../support/legacy.mjs"
import { fewest } from "../support/fewest.mjs"
import { testSteal } from "../servers/steal.mjs"
import { startChild } from "../support/children.mjs"
import { PgClient } from "../support/clients/pg.mjs"
import { legacy } from "../support/legacy.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { freshId, main, opened, rejection, watch } from "../support/world.mjs"
import { noLeftovers, postgres, waitFor } from "./patient.mjs"

watchLeaks()

testSteal(postgres, { rounds: 4, inside: 400 })

test("a process keeps its other locks when one is stolen, and those that wait for them", async (t) => {
    const server = await postgres(t, { password: true })
    const ids = [ freshId(), freshId(), freshId() ]
    const thief = await opened(t, server.url(ids[0], { connect_timeout: 31 }))
    const mutexes = await Promise.all(ids.map((id) => opened(t, server.url(id))))
    const [ stolen, ...others ] = await Promise.all(mutexes.map((mutex) => mutex.lock()))
    const waiter = await opened(t, server.url(ids[1], { connect_timeout: 32 }))
    const next = waiter.lock()
    await waitFor(async () => (await waiter.query()).pending.length === 1, { what: "somebody to wait" })
    const lock = await thief.lock({ steal: true })
    // Whoever holds lets go before the server grants the lock to the thief, but the news may take another way.
    await waitFor(() => stolen.signal.aborted, { what: "the holder to hear of it" })
    assert.equal(stolen.signal.reason.code, "ERR_LOCK_LOST")
    assert.match(stolen.signal.reason.message, /stolen/)
    assert.deepEqual(others.map((other) => other.signal.aborted), [ false, false ])
    for (const other of others)
        await other.release()
    await (await next).release()
    await lock.release()
    await Promise.all([ thief, waiter, ...mutexes ].map((mutex) => mutex.close()))
    await noLeftovers(server)
})

test("a process steals no more locks at a time than it may have connections for", async (t) => {
    const server = await postgres(t, { password: true })
    const ids = Array.from({ length: 4 }, freshId)
    const open = (params) => Promise.all(ids.map((id) => opened(t, server.url(id, params))))
    const [ holders, thieves ] = [ await open({ ttl: 4 }), await open({ ttl: 4, connect_timeout: 6, max_waiting: 1 }) ]
    await Promise.all(holders.map((mutex) => mutex.lock()))
    const stolen = await Promise.all(thieves.slice(1).map((mutex) => mutex.lock({ steal: true })))
    await assert.rejects(thieves[0].lock({ steal: true }), { code: "ERR_SERVER", message: /cannot be stolen.*max_waiting/ })
    const next = thieves[0].lock({ steal: true })
    await stolen[0].release()
    await next
    await Promise.allSettled([ ...holders, ...thieves ].map((mutex) => mutex.close()))
    await noLeftovers(server)
})

test("a thief for which there is no connection is told so, and takes the lock if it becomes free", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const proxy = await startProxy(server, t)
    const id = freshId()
    const thief = await opened(t, server.url(id, { ttl: 6, connect_timeout: 4 }, proxy.port))
    const holder = await opened(t, server.url(id, { ttl: 120 }))
    const lock = await holder.lock()
    // This keeps the main session open.
    await (await opened(t, server.url(freshId(), { ttl: 6, connect_timeout: 4 }, proxy.port))).acquire()
    proxy.swallowNew()
    await assert.rejects(thief.lock({ steal: true }), { code: "ERR_SERVER", message: /cannot be stolen: that needs another connection/ })
    const before = proxy.accepted
    const stealing = thief.lock({ steal: true })
    await waitFor(() => proxy.accepted > before, { what: "the thief to connect" })
    await lock.release()
    await (await stealing).release()
})

test("a holder that is none of ours keeps its lock, and the thief is told so", async (t) => {
    const server = await postgres(t, { password: true })
    const id = freshId()
    const [ old, mutex ] = [ legacy(server), await opened(t, server.url(id, { ttl: 5, connect_timeout: 10 })) ]
    t.after(() => old.close())
    await old.acquire(id)
    const error = await rejection(mutex.lock({ steal: true }))
    assert.equal(error.code, "ERR_SERVER")
    assert.match(error.message, /cannot be stolen/)
    const [ { pid } ] = await server.admin.locks()
    assert.match(String(error.cause?.message ?? error.cause), new RegExp(`\\b${pid}\\b`))
    // Nothing of the thief is left in the queue.
    assert.equal((await server.admin.locks()).length, 1)
    await old.release(id)
    await (await mutex.lock({ steal: true })).release()
})

test("a prepared transaction keeps its lock, and the thief is told so", async (t) => {
    const server = await postgres(t, { database: "postgres", config: [ "max_prepared_transactions = 1" ] })
    const mutex = await opened(t, server.url(freshId(), { ttl: 5, connect_timeout: 10 }))
    const lock = await mutex.lock()
    const [ [ key ] ] = await server.admin.query("SELECT (classid::bigint << 32 | objid::bigint)::text AS key FROM pg_locks WHERE locktype = 'advisory'")
    await lock.release()
    await server.admin.query(`BEGIN; SELECT pg_advisory_xact_lock(${key}); PREPARE TRANSACTION 'kept'`)
    const error = await rejection(mutex.lock({ steal: true }))
    assert.equal(error.code, "ERR_SERVER")
    assert.match(String(error.cause?.message ?? error.cause), /prepared transaction/)
    await server.admin.query("ROLLBACK PREPARED 'kept'")
})

test("a process that stands still loses its lock to a thief when its lease is over", async (t) => {
    const server = await postgres(t, { password: true })
    if ((await server.admin.query("SELECT FROM pg_settings WHERE name = 'idle_session_timeout'")).length === 0)
        return t.skip("from version 14 on")
    const url = server.url(freshId(), { ttl: 3 })
    const holder = await startChild(t, new URL("./actor.mjs", import.meta.url), [ main, url ])
    await holder.message("ready")
    for (const deed of [ "open", "lock" ]) {
        await holder.send({ say: deed, do: deed })
        await holder.message(deed)
    }
    await holder.pause()
    const mutex = await opened(t, url)
    const thief = await mutex.lock({ steal: true })
    holder.resume()
    await holder.message("lost")
    assert.equal(thief.signal.aborted, false)
    await thief.release()
})

/** How many sessions have the lock, or wait for it. */
const sessions = async (server, granted) => (await server.admin.locks()).filter((lock) => lock.granted === granted).length

test("a theft whose answer is lost is either the thief's hold or nobody's", async (t) => {
    const server = await postgres(t, { password: true })
    const proxy = await startProxy(server, t)
    const id = freshId()
    const [ mutex, thief ] = [ await opened(t, server.url(id)), await opened(t, server.url(id, { ttl: 10, connect_timeout: 10 }, proxy.port)) ]
    const robbed = await mutex.lock()
    const stolen = watch(thief.lock({ steal: true }))
    await waitFor(async () => await sessions(server, false) === 1, { what: "the thief to be at the server" })
    proxy.dropReplies()
    await waitFor(() => robbed.signal.aborted, { what: "the holder to let go" })
    // The thief does not know, and must not keep the lock from others for ever.
    const next = await mutex.lock()
    assert.equal(stolen.settled, false)
    assert.ok(next.token > robbed.token)
    await proxy.pass()
    const lock = await stolen.promise
    await waitFor(() => next.signal.aborted, { what: "the next holder to hear of the theft" })
    assert.ok(lock.token > next.token)
    assert.equal(await mutex.tryLock(), null)
    assert.equal(lock.signal.aborted, false)
    await lock.release()
    await (await mutex.lock()).release()
    await Promise.all([ mutex, thief ].map((each) => each.close()))
    await noLeftovers(server)
})

test("a thief that gives up while its question is on its way leaves nothing at the server", async (t) => {
    const server = await postgres(t, { password: true })
    const proxy = await startProxy(server, t)
    const id = freshId()
    const [ mutex, thief ] = [ await opened(t, server.url(id)), await opened(t, server.url(id, { connect_timeout: 10 }, proxy.port)) ]
    const enough = new Error("enough")
    for (const delay of [ 0, 1, 5, 20, 50, 100, 200 ]) {
        const lock = await mutex.lock()
        proxy.delay(delay)
        const abort = new AbortController()
        const stolen = thief.lock({ steal: true, signal: abort.signal }).then((grant) => grant.release(), (error) => assert.equal(error, enough))
        setTimeout(() => abort.abort(enough), 2.5 * delay)
        await stolen
        proxy.delay(0)
        // The holder may have let go for it, and then knows.
        await lock.release().catch((error) => assert.equal(error.code, "ERR_LOCK_LOST"))
        await (await mutex.lock()).release()
        await waitFor(async () => (await server.admin.locks()).length === 0, { what: "nobody to be left" })
    }
    await Promise.all([ mutex, thief ].map((each) => each.close()))
    await noLeftovers(server)
})

test("a thief that goes before waiters does not restart the waits for other locks, which could change their order", async (t) => {
    const server = await postgres(t)
    const restarts = await fewest(1, async () => {
        const ids = [ freshId(), freshId() ]
        const [ holders, waiters, thieves ] = await Promise.all([ 31, 32, 33 ].map((seconds) =>
            Promise.all(ids.map((id) => opened(t, server.url(id, { connect_timeout: seconds }))))))
        const waits = () => server.admin.query("SELECT virtualtransaction FROM pg_locks WHERE locktype = 'advisory' AND NOT granted")
        await Promise.all(holders.map((mutex) => mutex.lock()))
        const calls = []
        const wait = async (at) => {
            calls.push(waiters[at].withLock(() => {}))
            return waitFor(() => waits().then((rows) => rows.length > at && rows), { what: "it to wait" })
        }
        const [ before ] = await wait(0)
        await wait(1)
        const after = await thieves[1].withLock({ steal: true }, waits)
        await holders[0].close()
        await Promise.all(calls)
        // On a slow machine, it may have restarted because of its age.
        return after.some((row) => isDeepStrictEqual(row, before)) ? 0 : 1
    })
    assert.equal(restarts, 0)
})

const stranger = ({ host, port, user }) => new PgClient({ host, port }, { user, database: "postgres" })

test("a theft does not wait for the thief of another lock, and does not end a hold that nobody steals", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const ids = [ freshId(), freshId(), freshId() ]
    const open = (id, seconds) => opened(t, server.url(id, { connect_timeout: seconds }))
    const [ , , innocent ] = await Promise.all(ids.map(async (id) => (await open(id, 31)).lock()))
    const waits = (call, count) => (call.catch(() => {}), waitFor(async () => await sessions(server, false) === count, { what: `${count} to wait` }))
    // With this lock held, no wait restarts: the thief stays behind the waiter.
    await server.admin.query("SELECT pg_advisory_lock(1768973101, 1970632053)")
    await waits((await open(ids[0], 32)).lock(), 1)
    await waits((await open(ids[0], 33)).lock({ steal: true }), 2)
    // What a holder sees of a session that goes on to another lock while the server's views are read.
    const { query } = (await server.admin.sessions()).find((session) => /^DO \$\$[^;]*to steal/.test(session.query))
    await waits(stranger(server).query(query.replace(`(${pgsqlKey(ids[0])})`, `(${pgsqlKey(ids[2])})`)), 3)
    await (await open(ids[1], 34)).withLock({ steal: true, timeout: 60_000 }, () => {})
    await innocent.release()
})

test("a restart of the waits goes on to the last one if the process that began it is killed", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const take = `pg_advisory_lock(${pgsqlKey("foo")})`, waits = []
    await server.admin.query(`SELECT ${take}`)
    // They pass for ours. The first does not queue again, which holds the restart up for two seconds.
    for (const then of [ "PERFORM pg_sleep(600);", "" ]) {
        const sql = `DO $$/* ipc-mutex waits for a lock */BEGIN PERFORM ${take}; EXCEPTION WHEN query_canceled THEN ${then} END$$`
        waits.push(watch(stranger(server).query(sql).catch(() => {})))
        await waitFor(async () => await sessions(server, false) === waits.length, { what: "it to wait" })
    }
    const program = `import Mutex from ${JSON.stringify(new URL("../../index.mjs", import.meta.url).href)}
        await new Mutex.LockManager(process.argv[2]).lock("foo", { steal: true })`
    const thief = await startChild(t, new URL(`data:text/javascript,${encodeURIComponent(program)}`), [ server.url("") ])
    const sleeping = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND query LIKE '%pg_sleep(600)%'"
    await waitFor(async () => (await server.admin.query(sleeping)).length > 0, { what: "the restart to begin" })
    await thief.kill("SIGKILL")
    await waitFor(() => waits[1].settled, { what: "the last wait to be interrupted" })
})

test("a request behind a steal of its process takes its place in the queue while the thief still waits", async (t) => {
    const server = await postgres(t, { password: true })
    const id = freshId()
    // Neither a heartbeat of the holder nor the end of a time limit helps.
    const proxy = await startProxy(server, t)
    const holder = await opened(t, server.url(id, { ttl: 900 }, proxy.port))
    const [ ours, observer ] = await Promise.all([ 3000, 3001 ].map((limit) => opened(t, server.url(id, { connect_timeout: limit }))))
    const held = await holder.lock()
    proxy.freeze()
    const served = []
    const calls = [ ours.withLock({ steal: true }, () => served.push("thief")), ours.withLock(() => served.push("next")) ]
    await waitFor(async () => (await observer.query()).pending.length === 2, { what: "both in the server's queue" })
    await proxy.pass()
    await held.release().catch((error) => assert.equal(error.code, "ERR_LOCK_LOST"))
    await Promise.all(calls)
    assert.deepEqual(served, [ "thief", "next" ])
})

test("a request behind a steal does not queue during a restart of the waits, for which earlier readers have stepped aside", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const restart = "(1768973101, 1970632053)"
    await server.admin.query(`SELECT pg_advisory_lock(${pgsqlKey("foo")}), pg_advisory_lock${restart}`)
    const [ ours, other ] = await Promise.all([ "foo", "bar" ].map((id) => opened(t, server.url(id, { connect_timeout: 3000 }))))
    const observer = await opened(t, server.url("foo"))
    const waiters = async () => (await observer.query()).pending.length
    const calls = [ ours.withLock({ steal: true }, () => {}), ours.withLock(() => {}) ]
    await waitFor(async () => await waiters() > 0, { what: "the thief" })
    // Each theft from itself proves that the process has looked at the queues.
    for (let round = 0; round < 4; round++)
        await other.lock({ steal: true })
    assert.equal(await waiters(), 1)
    await server.admin.query(`SELECT pg_advisory_unlock${restart}`)
    await waitFor(async () => await waiters() === 2, { what: "the request" })
    await server.admin.query("SELECT pg_advisory_unlock_all()")
    await Promise.all(calls)
})
