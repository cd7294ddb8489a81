// Nobody else at the server has to wait for a mutex of ours, or for its waiters.
// time limit: 600 s
import { readFile } from "node:fs/promises"
import { join } from "node:path"
import { test } from "node:test"
import { setTimeout as sleep } from "node:timers/promises"
import assert from "node:assert/strict"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { hasCode, retryAfterStall } from "../support/stalls.mjs"
import { assertSooner } from "../support/fewest.mjs"
import { LockManager } from "../../index.mjs"
import { freshId, opened, rejection, watch } from "../support/world.mjs"
import { noLeftovers, pgbouncer, postgres, took, waitFor } from "./patient.mjs"

watchLeaks()

const waiting = async (server) => (await server.admin.locks()).filter((lock) => !lock.granted).length

/** Whether so many wait, and the one holder is the only other one with a lock: a restart has one too. */
async function restarted (server, count) {
    const locks = await server.admin.locks()
    return locks.length === count + 1 && locks.filter((lock) => !lock.granted).length === count
}

/** Far more than anything takes that does not wait for a lock's end, in milliseconds. */
const SOON = 15_000

for (const [ lock, warm ] of [ [ "a lock", false ], [ "a lock that often changes hands", true ] ])
    test(`CREATE INDEX CONCURRENTLY inside ${lock} does not wait for its waiters, and they keep their order`, async (t) => {
        const server = await postgres(t, { password: true, database: "postgres" }) // where admin.query() works
        await server.admin.query("CREATE TABLE cities (name text)")
        const id = freshId()
        const mutexes = []
        for (let each = 0; each < 6; each++)
            mutexes.push(await opened(t, server.url(id, { connect_timeout: 31 + each })))
        await mutexes[0].acquire()
        for (const mutex of warm ? mutexes.slice(1) : []) {
            const next = mutex.acquire()
            await waitFor(async () => await waiting(server) === 1, { what: "the other to wait" })
            await mutexes[0].release()
            await next
            await mutex.release()
            await mutexes[0].acquire()
        }
        const order = []
        const turns = []
        for (const [ place, mutex ] of mutexes.slice(1).entries()) {
            turns.push(mutex.lock({ shared: place === 3 }).then(async (lock) => {
                order.push(place)
                await lock.release()
            }))
            await waitFor(async () => await waiting(server) === place + 1, { what: "the next to wait" })
        }
        for (let round = 0; round < 3; round++) {
            await assertSooner(SOON, () => took(server.admin.query("CREATE INDEX CONCURRENTLY ON cities (name)")))
            await waitFor(() => restarted(server, turns.length), { what: "all to wait again" })
            assert.deepEqual(order, [])
        }
        await mutexes[0].release()
        await Promise.all(turns)
        assert.deepEqual(order, [ 0, 1, 2, 3, 4 ])
        await Promise.all(mutexes.map((mutex) => mutex.close()))
        await noLeftovers(server)
    })

test("readers that wait behind a writer do not join the holders when the waits restart", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    await server.admin.query("CREATE TABLE cities (name text)")
    const id = freshId()
    const first = await (await opened(t, server.url(id))).lock({ shared: true })
    const [ order, turns ] = [ [], [] ]
    for (const [ place, shared ] of [ false, true, false, true ].entries()) {
        const mutex = await opened(t, server.url(id, { connect_timeout: 31 + place }))
        turns.push(mutex.withLock({ shared }, () => order.push(place)))
        await waitFor(async () => await waiting(server) === place + 1, { what: "the next to wait" })
    }
    await server.admin.query("CREATE INDEX CONCURRENTLY ON cities (name)")
    await waitFor(async () => order.length > 0 || await restarted(server, turns.length), { what: "all to wait again" })
    assert.deepEqual(order, [])
    await first.release()
    await Promise.all(turns)
    assert.deepEqual(order, [ 0, 1, 2, 3 ])
})

test("a wait keeps no snapshot for longer than half a minute", async (t) => {
    const server = await postgres(t, { password: true })
    const id = freshId()
    const [ holder, standBy ] = [ await opened(t, server.url(id)), await opened(t, server.url(id, { connect_timeout: 31 })) ]
    await holder.acquire()
    const next = standBy.acquire()
    await waitFor(async () => await waiting(server) === 1, { what: "the stand-by to wait" })
    const horizon = "SELECT min(backend_xmin::text::bigint) FROM pg_stat_activity WHERE application_name LIKE 'ipc-mutex%'"
    const oldest = async () => (await server.admin.query(horizon))[0][0]
    const before = await oldest()
    await server.admin.query("SELECT txid_current()")
    await waitFor(async () => await oldest() !== before, { timeout: 90_000, backOff: true, what: "the horizon to move" })
    assert.equal(await waiting(server), 1)
    await holder.release()
    await next
    await standBy.release()
})

test("an idle mutex on template1 does not hinder CREATE DATABASE, and works again afterwards", async (t) => {
    const server = await postgres(t, { password: true, database: "template1" })
    const mutex = await opened(t, server.url(freshId()))
    for (const name of [ "one", "two" ]) {
        const lock = await mutex.lock()
        await lock.release()
        await server.admin.query(`CREATE DATABASE ${name}`)
    }
    await mutex.close()
    await noLeftovers(server)
})

test("connections are given back when nothing is held, with no event, and a hold keeps its own", async (t) => {
    const server = await postgres(t, { password: true, database: "template1" })
    const [ idle, holds ] = [ await opened(t, server.url(freshId())), await opened(t, server.url(freshId(), { connect_timeout: 31 })) ]
    for (const event of [ "disconnect", "reconnect", "lost" ])
        idle.on(event, () => assert.fail(event))
    await idle.acquire()
    await idle.release()
    await holds.acquire()
    await waitFor(async () => (await server.admin.sessions()).length === 1, { what: "the idle connections to go" })
    await idle.acquire()
    await idle.release()
    await holds.release()
    await idle.close() // the end of the server is an event
    await holds.close()
})

test("a role whose time limit for statements is tiny can open, wait and hold", async (t) => {
    const server = await postgres(t, { password: true })
    await server.admin.query(`ALTER ROLE ${server.user} SET statement_timeout = 1`)
    const id = freshId()
    const [ a, b ] = [ await opened(t, server.url(id)), await opened(t, server.url(id, { connect_timeout: 31 })) ]
    const lock = await a.lock()
    const next = b.lock()
    await waitFor(async () => await waiting(server) === 1, { what: "b to wait" })
    await lock.release()
    await (await next).release()
})

test("a hold outlasts locked catalogs, for which whoever connects has to wait, also if other locks are used for the first time", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    await retryAfterStall(t, async (stretch) => {
        const locks = new LockManager(server.url("", { ttl: stretch }))
        try {
            const [ lock, other ] = [ await locks.lock("a"), await locks.lock("b") ]
            await sleep(200 * stretch) // so young a session may have to wait
            await server.admin.query("BEGIN; LOCK TABLE pg_database, pg_authid, pg_proc, pg_type, pg_operator IN ACCESS EXCLUSIVE MODE")
            const others = watch(Promise.all([ other.release(), locks.lock("c", { shared: true }) ]))
            await sleep(1300 * stretch) // longer than the ttl
            await server.admin.query("ROLLBACK")
            await (await others.promise)[1].release()
            await lock.release()
        }
        finally {
            await locks.close()
        }
    }, { explains: hasCode("ERR_LOCK_LOST", "ERR_CONNECT") })
})

test("a hold outlasts locked catalogs if its session has to draw the first token, because no other can be opened", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const url = () => server.url(freshId(), { ttl: 30, connect_timeout: 4 })
    const [ held, other ] = [ await opened(t, url()), await opened(t, url()) ]
    await held.acquire()
    // Its statements are prepared soon after it is opened.
    await waitFor(async () => (await server.admin.query("SELECT 1 FROM pg_stat_activity WHERE query LIKE 'WITH w AS%' AND state = 'idle'")).length > 0)
    await server.admin.query("BEGIN; LOCK TABLE pg_proc, pg_type IN ACCESS EXCLUSIVE MODE")
    const lock = await other.lock({ timeout: 60_000 }).finally(() => server.admin.query("ROLLBACK"))
    await lock.release()
    await held.release()
})

test("heartbeats go on when the server has to read a locked catalog again for the session that holds", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const lock = await (await opened(t, server.url(freshId(), { ttl: 6 }))).lock()
    // All sessions forget what they know of this catalog.
    await server.admin.query("VACUUM FULL pg_proc")
    await server.admin.query("BEGIN; LOCK TABLE pg_proc IN ACCESS EXCLUSIVE MODE")
    await sleep(7000) // longer than the ttl
    await server.admin.query("ROLLBACK")
    await lock.release()
})

test("heartbeats do not wait behind all the calls that pile up at a locked catalog", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const proxy = await startProxy(server, t)
    const [ held, first, ...others ] = await Promise.all(Array.from({ length: 66 }, () => opened(t, server.url(freshId(), { ttl: 30 }, proxy.port))))
    let lost
    held.on("lost", (error) => { lost = error })
    await held.acquire()
    // Its statements are prepared soon after it is opened.
    await waitFor(async () => (await server.admin.query("SELECT 1 FROM pg_stat_activity WHERE query LIKE 'WITH w AS%' AND state = 'idle'")).length > 0)
    let replies = ""
    proxy.lie((data) => { replies += data.toString("latin1") })
    await server.admin.query("VACUUM FULL pg_proc")
    await server.admin.query("BEGIN; LOCK TABLE pg_proc IN ACCESS EXCLUSIVE MODE")
    const calls = [ watch(first.acquire()) ]
    // The call has been repeated, so the session knows of the locked catalog.
    await waitFor(() => replies.split("55P03").length > 3, { what: "three lock timeouts" })
    calls.push(...others.map((mutex) => watch(mutex.acquire())))
    replies = ""
    // A heartbeat is an empty query.
    await waitFor(() => replies.includes("I\0\0\0\x04") || lost, { what: "the answer to a heartbeat" })
    await server.admin.query("ROLLBACK")
    await Promise.all(calls.map(({ promise }) => promise))
    assert.ifError(lost)
})

test("a pooler that has too few sessions is named as the cause", async (t) => {
    const server = await postgres(t)
    const one = await pgbouncer(t, server, { mode: "session", config: [ "default_pool_size = 1" ] })
    const refused = await rejection(opened(undefined, one.url(freshId(), { connect_timeout: 4 })))
    assert.equal(refused.code, "ERR_CONNECT")
    assert.match(refused.message, /pooler .* pool size/)
    const two = await pgbouncer(t, server, { mode: "session", config: [ "default_pool_size = 2" ] })
    const id = freshId()
    const [ direct, mutex ] = [ await opened(t, server.url(id)), await opened(t, two.url(id, { connect_timeout: 4 })) ]
    await mutex.acquire()
    await mutex.release()
    await direct.acquire()
    const error = await rejection(mutex.acquire({ timeout: 10_000 }))
    assert.equal(error.code, "ERR_TIMEOUT")
    assert.match(String(error.cause?.message), /pooler .* pool size/)
    const next = watch(mutex.acquire())
    await direct.release()
    await next.promise
    await mutex.release()
})

test("calls that give up behind a full pool leave the pooler room for others", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const pooler = await pgbouncer(t, server, { mode: "session", config: [ "default_pool_size = 2", "max_client_conn = 20" ] })
    const [ direct, mutex ] = [ await opened(t, server.url("foo")), await opened(t, pooler.url("foo")) ]
    await direct.acquire()
    for (let call = 0; call < 30; call++)
        assert.equal((await rejection(mutex.acquire({ timeout: 100 }))).code, "ERR_TIMEOUT")
    const neighbour = await opened(t, pooler.url("foo", {}, { database: "template1" }))
    await neighbour.close()
    await direct.release()
    await mutex.close()
})

test("few logins are left in a pooler that does not answer them, and calls go on when it answers again", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const proxy = await startProxy(await pgbouncer(t, server, { mode: "session" }), t)
    const [ direct, mutex ] = [ await opened(t, server.url("foo")), await opened(t, server.url("foo", { connect_timeout: 10 }, proxy.port)) ]
    await direct.acquire()
    const { accepted } = proxy
    proxy.swallowNew()
    for (let call = 0; call < 30; call++)
        await assert.rejects(mutex.acquire({ timeout: 100 }), { code: "ERR_TIMEOUT" })
    assert.ok(proxy.accepted - accepted < 15, `${proxy.accepted - accepted} logins`)
    await proxy.pass({ keep: true })
    const next = mutex.acquire()
    await waitFor(async () => await waiting(server) === 1, { timeout: 120_000 })
    await direct.release()
    await next
    await mutex.close()
})

test("without room for a control session, a former session is ended all the same", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    await server.admin.query("CREATE ROLE tight LOGIN CONNECTION LIMIT 2")
    const mutex = await opened(t, server.url("foo", {}, { user: "tight" }))
    await mutex.withLock({ token: true }, () => {})
    const sessions = () => server.admin.query("SELECT pid FROM pg_stat_activity WHERE usename = 'tight' ORDER BY backend_start DESC")
    await server.admin.query(`SELECT pg_terminate_backend(${Object.values((await sessions())[0])[0]})`)
    await waitFor(async () => (await sessions()).length < 2)
    await mutex.withLock({ token: true }, () => {})
    await mutex.withLock({ shared: true, token: true }, () => mutex.query())
    await mutex.close()
})

test("behind a pool without a session for fencing tokens, a lock does not wait for one", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const pooler = await pgbouncer(t, server, { mode: "session", config: [ "default_pool_size = 2" ] })
    const mutex = await opened(t, pooler.url("foo", { connect_timeout: 120 }))
    await mutex.acquire()
    // The control session takes the other one.
    await mutex.query()
    await mutex.release()
    const lock = await mutex.lock({ timeout: 60_000 })
    assert.ok(lock.token > 0)
    await mutex.close()
})

test("behind two full poolers, a lock does not wait until both have used up their time", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const pooler = await pgbouncer(t, server, { mode: "session", config: [ "default_pool_size = 2" ] })
    const second = await startProxy(pooler, t)
    const mutex = await opened(t, pooler.url("foo", { connect_timeout: 18 }, { port: [ pooler.port, second.port ] }))
    await mutex.acquire()
    await mutex.query()
    await mutex.release()
    // The two attempts take 27 s. The control session stands in after half of that.
    const lock = await mutex.lock({ timeout: 26_000 })
    assert.ok(lock.token > 0)
    await mutex.close()
})

test("waits restart for CREATE INDEX CONCURRENTLY although their roles see waits that they may not cancel", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    await server.admin.query("CREATE TABLE cities (name text); CREATE ROLE one LOGIN IN ROLE pg_monitor; CREATE ROLE two LOGIN IN ROLE pg_monitor")
    const [ held, turns ] = [ [], [] ]
    for (const user of [ "one", "two" ]) {
        held.push(await (await opened(t, server.url(user))).lock())
        turns.push((await opened(t, server.url(user, {}, { user }))).withLock(() => {}))
    }
    await waitFor(async () => await waiting(server) === 2, { what: "both to wait" })
    await server.admin.query("CREATE INDEX CONCURRENTLY ON cities (name)")
    await Promise.all([ ...held.map((lock) => lock.release()), ...turns ])
    assert.doesNotMatch(await readFile(join(server.folder, "log"), "utf8"), /pg_signal_backend/)
})
