// Signs of life do not wait behind work, and a client that went silent keeps nothing.
// time limit: 600 s
import { connect, createServer } from "node:net"
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { legacyNumber as pgsqlKey } from "../support/legacy.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { freshId, opened, watch } from "../support/world.mjs"
import { actor } from "./actors.mjs"
import { noLeftovers, postgres, waitFor } from "./patient.mjs"

watchLeaks()
const alive = setInterval(() => {}, 1000)
after(() => clearInterval(alive))

/** A machine may stand still for some two thirds of it without a loss. In seconds. */
const LEASE = 8

const sleep = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds))

const locks = async (server, granted) => (await server.admin.locks()).filter((lock) => lock.granted === granted).length
const commitWaits = async (server) => (await server.admin.query("SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep'")).length > 0

test("a token whose commit waits for a synchronous standby costs no hold, and is given when the standby is there", async (t) => {
    const config = [ "synchronous_standby_names = 'away'", "wal_level = replica", "max_wal_senders = 1" ]
    const server = await postgres(t, { password: true, config })
    const [ held, fenced, free ] = [ await opened(t, server.url(freshId(), { ttl: LEASE })), await opened(t, server.url(freshId(), { ttl: LEASE })),
        await opened(t, server.url(freshId(), { ttl: LEASE })) ]
    held.on("lost", (error) => assert.fail(error))
    await held.acquire()
    const token = watch(fenced.lock())
    const withdrawn = new AbortController()
    const given = watch(free.lock({ signal: withdrawn.signal }).catch((error) => error.message))
    await waitFor(async () => await locks(server, true) === 3, { what: "both to hold, without a token yet" })
    withdrawn.abort(new Error("enough"))
    assert.equal(await given.promise, "enough")
    await waitFor(async () => await locks(server, true) === 2, { what: "the withdrawn one to be given back" })
    await free.acquire()
    await free.release()
    await sleep((LEASE + 1) * 1000) // the time itself is what is tested
    assert.equal(token.settled, false)
    await server.admin.query("ALTER SYSTEM SET synchronous_standby_names = ''")
    await server.admin.query("SELECT pg_reload_conf()")
    const lock = await token.promise
    await sleep((LEASE + 1) * 1000)
    assert.equal(lock.signal.aborted, false)
    await lock.release()
    await held.release()
    await Promise.all([ held, fenced, free ].map((mutex) => mutex.close()))
    await noLeftovers(server)
})

test("a commit that waits for a synchronous standby keeps nothing for a process that was killed, nor a session for a call that timed out", async (t) => {
    const config = [ "synchronous_standby_names = 'away'", "wal_level = replica", "max_wal_senders = 1" ]
    const server = await postgres(t, { password: true, config })
    const url = server.url(freshId(), { ttl: LEASE })
    const mutex = await opened(t, url)
    await mutex.acquire()
    const other = await actor(t, url)
    await other.begin("lock")
    await waitFor(async () => await locks(server, false) === 1, { what: "the other to wait" })
    await mutex.release()
    await waitFor(() => commitWaits(server), { what: "the commit of the other's token to wait" })
    await other.child.kill("SIGKILL")
    await mutex.acquire({ timeout: 60_000 })
    await mutex.release()
    await assert.rejects(mutex.lock({ timeout: 500 }), { code: "ERR_TIMEOUT" })
    await mutex.close()
    // That of the process that was killed stays until the standby is back.
    await waitFor(async () => (await server.admin.sessions()).length === 1, { what: "the sessions to go" })
    await server.admin.query("ALTER SYSTEM SET synchronous_standby_names = ''")
    await server.admin.query("SELECT pg_reload_conf()")
    await noLeftovers(server)
})

test("calls that give up while a commit waits for a synchronous standby leave no commits to catch up on", async (t) => {
    const server = await postgres(t, { password: true, config: [ "autovacuum = off", "wal_level = replica", "max_wal_senders = 1" ] })
    const mutexes = await Promise.all(Array.from({ length: 50 }, () => opened(t, server.url(freshId(), { ttl: 60 }))))
    const token = () => mutexes[0].withLock((lock) => lock.token)
    const before = await token()
    await server.configure("synchronous_standby_names", "away")
    await waitFor(() => mutexes[0].withLock({ timeout: 500, token: true }, () => false).catch(() => commitWaits(server)), { what: "commits to wait" })
    const stalled = BigInt((await server.admin.query("SELECT txid_snapshot_xmax(txid_current_snapshot())"))[0][0])
    const withdrawn = new AbortController()
    const calls = mutexes.map((mutex) => assert.rejects(mutex.lock({ signal: withdrawn.signal })))
    await waitFor(async () => await locks(server, true) === mutexes.length, { what: "all to hold, without a token yet" })
    withdrawn.abort()
    await Promise.all(calls)
    await server.configure("synchronous_standby_names", "")
    const after = await token()
    assert.ok(after > before && after - stalled < 10n, `${after - stalled} commits`)
})

test("calls that keep the server busy for longer than the ttl cost no hold", async (t) => {
    const server = await postgres(t, { password: true })
    const proxy = await startProxy(server, t)
    const url = (id) => server.url(id, { ttl: LEASE }, proxy.port)
    const [ held, ...others ] = await Promise.all(Array.from({ length: 801 }, () => opened(t, url(freshId()))))
    held.on("lost", (error) => assert.fail(error))
    await held.acquire()
    proxy.delay(400)
    const begun = performance.now()
    await Promise.all(others.map((mutex) => mutex.acquire()))
    assert.ok(performance.now() - begun > LEASE * 1000, "the burst outlasts the lease")
    proxy.delay(0)
    await Promise.all([ held, ...others ].map((mutex) => mutex.release()))
    await Promise.all([ held, ...others ].map((mutex) => mutex.close()))
    await noLeftovers(server)
})

for (const [ phase, holds ] of [ [ "holds", true ], [ "waits", false ] ])
    test(`who ${phase} behind a proxy that swallows everything keeps the lock from nobody`, async (t) => {
        const server = await postgres(t, { password: true })
        const limits = await server.admin.query("SELECT FROM pg_settings WHERE name = 'idle_session_timeout'")
        if (limits.length === 0)
            return t.skip("from version 14 on")
        const proxy = await startProxy(server, t)
        const id = freshId()
        const direct = await opened(t, server.url(id))
        const silent = await opened(t, server.url(id, { ttl: 2, connect_timeout: 4 }, proxy.port))
        if (!holds)
            await direct.acquire()
        const asked = watch(silent.acquire())
        if (holds)
            await asked.promise
        else
            await waitFor(async () => await locks(server, false) === 1, { what: "the silent one to wait" })
        proxy.blackhole()
        if (!holds)
            await direct.release()
        // The proxy acknowledges everything, so that the server finds nothing wrong with the connection.
        await direct.acquire()
        await direct.release()
        await proxy.pass()
        if (holds)
            await silent.release().catch((error) => assert.equal(error.code, "ERR_LOCK_LOST"))
        else {
            await asked.promise
            await silent.release()
        }
        await silent.close()
        await direct.close()
        await noLeftovers(server)
    })

/**
 * A balancer, behind which the server has no time limit for idle sessions, as before version 14. `forget()` says which of its connections go silent,
 * and `admit()` whether it takes new ones.
 */
async function startBalancer (t, server) {
    const links = []
    let admits = true
    const balancer = createServer((client) => {
        if (!admits)
            return client.destroy()
        const link = connect(server.port, "127.0.0.1")
        links.push(client)
        client.on("data", (data) => {
            if (links.includes(client))
                link.write(Buffer.from(data.toString("latin1").replaceAll("idle_session_timeout", "idle_session_TIMEOUT"), "latin1"))
        })
        link.pipe(client)
        for (const [ end, other ] of [ [ client, link ], [ link, client ] ])
            end.on("error", () => {}).on("close", () => other.destroy())
    })
    await new Promise((resolve) => balancer.listen(0, "127.0.0.1", resolve))
    t.after(() => balancer.close())
    return { port: balancer.address().port, forget: (from) => links.splice(from).length, admit: (value) => { admits = value } }
}

test("a balancer that silently forgets connections keeps no lock() waiting for ever, nor a lock that is given back", async (t) => {
    const server = await postgres(t)
    const { port, forget, admit } = await startBalancer(t, server)
    const id = freshId()
    const mutex = await opened(t, server.url(id, { ttl: LEASE, connect_timeout: 3 }, port))
    await (await mutex.lock()).release()
    await mutex.query()
    // The first one has signs of life all the time. The others are for tokens, and for looking after such as wait.
    assert.equal(forget(1), 2)
    await (await mutex.lock({ timeout: 40_000 })).release()
    const other = await opened(t, server.url(id))
    await other.acquire()
    const waiting = mutex.lock()
    await waitFor(async () => await locks(server, false) === 1, { what: "the other one to wait" })
    await other.release()
    const lock = await waiting
    // A new connection could confirm the release.
    admit(false)
    forget(0)
    await assert.rejects(lock.release(), { code: "ERR_CONNECT" })
    admit(true)
    await (await other.lock({ timeout: 120_000 })).release()
    await other.close()
    await mutex.close()
    await noLeftovers(server)
})

test("a release on a forgotten connection resolves if a new connection confirms it within connect_timeout", async (t) => {
    const server = await postgres(t)
    const { port, forget } = await startBalancer(t, server)
    const mutex = await opened(t, server.url(freshId(), { ttl: LEASE, connect_timeout: 120 }, port))
    const lock = await mutex.lock()
    forget(0)
    await lock.release()
    assert.equal(await locks(server, true), 0)
    await mutex.close()
    await noLeftovers(server)
})

test("a silent connection for tokens is replaced although each call gives up early", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const { port, forget } = await startBalancer(t, server)
    const mutex = await opened(t, server.url(freshId(), { ttl: LEASE }, port))
    const use = (options) => mutex.withLock({ ...options, token: true }, () => {}).catch((error) => assert.match(error.code, /ERR_(TIMEOUT|LOCK_LOST|CONNECT)/))
    await use({})
    const silent = (await server.admin.sessions()).find(({ query }) => query.includes("pg_logical_emit_message"))
    forget(1)
    await waitFor(async () => {
        await use({ timeout: 2000 })
        return (await server.admin.sessions()).every(({ pid }) => pid !== silent?.pid)
    }, { what: "the silent session to end" })
    await mutex.close()
})

test("a silent connection for tokens is replaced although it is a former user's, whose state the server does not show", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    await server.admin.query("CREATE ROLE former LOGIN; CREATE ROLE present LOGIN")
    const { port, forget } = await startBalancer(t, server)
    let user = "former"
    const mutex = await opened(t, server.url(freshId(), { ttl: LEASE }, port), { credentials: () => ({ user, password: "any" }) })
    await mutex.withLock({ token: true }, () => {})
    user = "present"
    forget(1)
    await mutex.withLock({ timeout: 120_000, token: true }, () => {}).catch((error) => assert.equal(error.code, "ERR_LOCK_LOST"))
    await mutex.close()
})

test("a token waits for its commit even if synchronous_commit is switched off after the login", async (t) => {
    const server = await postgres(t, { password: true, config: [ "wal_level = replica", "max_wal_senders = 1" ] })
    const [ held, mutex ] = [ await opened(t, server.url(freshId(), { ttl: 60 })), await opened(t, server.url(freshId(), { ttl: 60 })) ]
    await held.lock()
    await server.configure("synchronous_commit", "off")
    await server.configure("synchronous_standby_names", "away")
    await waitFor(() => mutex.withLock({ timeout: 500, token: true }, () => false).catch(() => commitWaits(server)), { what: "a commit to wait" })
    await server.configure("synchronous_standby_names", "")
})

test("a silent control session that is replaced after a cut of the main session is ended at the server", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const proxy = await startProxy(server, t)
    const mutex = await opened(t, server.url(freshId(), {}, proxy.port))
    mutex.on("lost", () => {})
    await mutex.acquire()
    await mutex.query()
    const former = (await server.admin.sessions()).map(({ pid }) => pid)
    assert.equal(former.length, 2)
    proxy.forget()
    proxy.resetOldest()
    await waitFor(async () => (await server.admin.sessions()).every(({ pid }) => !former.includes(pid)), { what: "both sessions to end" })
})

/** A mutex whose next wait begins without a main session, behind a holder. `others`: the ports of further hosts. */
async function withoutMain (t, server, others = []) {
    const proxy = await startProxy(server, t)
    const id = freshId()
    const mutex = await opened(t, server.url(id, { ttl: 6, connect_timeout: 6 }, { port: [ proxy.port, ...others ] }))
    const holder = await opened(t, server.url(id, { ttl: 120 }))
    const waits = () => waitFor(async () => (await holder.query()).pending.length === 1, { what: "the wait" })
    /** Takes the lock after a wait, during which `meanwhile` happens, and gives it back to the holder. */
    const contend = async (options, meanwhile) => {
        const locking = mutex.lock({ timeout: 120_000, ...options })
        await waits()
        await meanwhile?.()
        await holder.release()
        await (await locking).release()
        await holder.acquire()
    }
    await holder.acquire()
    await contend()
    // The session that has waited stays longer than the others, and is used again without a try.
    await waitFor(() => proxy.connections() <= 1, { what: "the main session to be closed" })
    await mutex.query()
    return { contend, mutex, proxy, waits }
}

test("a wait that began without a main session goes on at the next host when its server hangs", async (t) => {
    const [ old, next ] = [ await postgres(t), await postgres(t) ]
    const { mutex, proxy, waits } = await withoutMain(t, old, [ next.port ])
    const waiting = mutex.acquire({ timeout: 120_000 })
    await waits()
    proxy.blackhole()
    await waiting
    assert.equal((await next.admin.locks()).length, 1)
    await mutex.close()
    proxy.reset()
})

test("without a main session, the end of the session for tokens costs a few logins", async (t) => {
    const server = await postgres(t)
    const { contend, proxy } = await withoutMain(t, server)
    await contend()
    const before = proxy.accepted
    await contend({ shared: true }, () => server.admin.query(
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query LIKE '%pg_logical%' AND pid <> pg_backend_pid()"))
    assert.ok(proxy.accepted - before < 20, `${proxy.accepted - before} logins`)
})

test("query() lists a waiter once while its grant is on its way", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const proxy = await startProxy(server, t)
    await server.admin.query(`SELECT pg_advisory_lock(${pgsqlKey("foo")})`)
    const [ mutex, observer ] = [ await opened(t, server.url("foo", { ttl: 900 }, proxy.port)), await opened(t, server.url("foo")) ]
    watch(mutex.lock())
    await waitFor(async () => (await observer.query()).pending.length === 1, { what: "the waiter" })
    proxy.lie((bytes) => bytes.includes("DO\0") ? Buffer.alloc(0) : bytes)
    await server.admin.query("SELECT pg_advisory_unlock_all()")
    const { held, pending } = await mutex.query()
    await mutex.close()
    assert.deepEqual([ held.length, pending.length ], [ 1, 0 ])
})
