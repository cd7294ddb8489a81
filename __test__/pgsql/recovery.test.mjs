// After a connection fails, a process cleans up what is its own, trusts only what the server has confirmed, and continues.
// time limit: 600 s
import { once } from "node:events"
import { connect, createServer } from "node:net"
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { opened, watch } from "../support/world.mjs"
import { noLeftovers, pgbouncer, postgres, waitFor } from "./patient.mjs"

watchLeaks()
const alive = setInterval(() => {}, 1000)
after(() => clearInterval(alive))

/** The process ids of the sessions that hold a lock, or wait for one. */
const pids = async (server, granted) => (await server.admin.locks()).filter((lock) => !lock.pair && lock.granted === granted).map(({ pid }) => pid)

/** A proxy that does not tell the server when a client is gone. After `mute()`, the open connections get no replies; `cut()` closes their clients' side. */
async function startRelay (t, server) {
    const links = []
    let refusals = 0
    const relay = createServer((client) => {
        if (refusals > 0) {
            refusals--
            return client.destroy()
        }
        const upstream = connect(server.port, "127.0.0.1")
        links.push([ client, upstream ].map((end) => end.on("error", () => {})))
        client.pipe(upstream).pipe(client)
    }).listen(0, "127.0.0.1")
    await once(relay, "listening")
    t.after(() => {
        relay.close()
        links.flat().forEach((end) => end.destroy())
    })
    return {
        port: relay.address().port,
        mute: () => links.forEach(([ , upstream ]) => upstream.unpipe()),
        /** Closes the connection that the server knows by this port. Its client finds out when it sends something. */
        lose (port) {
            const [ client, upstream ] = links.find(([ , each ]) => each.localPort === port)
            client.unpipe().once("data", () => client.destroy()).resume()
            upstream.unpipe().destroy()
        },
        /** Refuses new connections until `work` is done, and `count` more. */
        async refuse (work, count = 5) {
            refusals = Infinity
            await work()
            refusals = count
            await waitFor(() => refusals === 0, { what: "connections to be refused" })
        },
        cut: () => links.forEach(([ client ]) => client.destroy()),
    }
}

test("a session that a pooler has passed to another client is not ended", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const pooler = await pgbouncer(t, server, { mode: "session", config: [ "default_pool_size = 20" ] })
    const proxy = await startProxy(pooler, t)
    const former = await opened(t, server.url("foo", {}, proxy.port))
    await former.acquire()
    await former.release()
    await proxy.refuse()
    proxy.reset()
    await waitFor(async () => (await server.admin.locks()).length === 0, { what: "the pooler to reset the session" })
    const next = await opened(t, pooler.url("foo"))
    await next.acquire()
    await proxy.pass()
    assert.equal(await former.tryAcquire(), false)
    await next.release()
    await Promise.all([ former.close(), next.close() ])
})

test("a session that a pooler keeps for a dead connection is ended", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const relay = await startRelay(t, await pgbouncer(t, server, { mode: "session" }))
    const mutex = await opened(t, server.url("foo", { ttl: 600 }, relay.port))
    await mutex.lock()
    relay.cut()
    await waitFor(async () => (await pids(server, true)).length === 0, { what: "the lock to be free" })
    await mutex.close()
})

test("a grant after a long wait counts only when the server has confirmed that the session still exists", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const proxy = await startProxy(server, t)
    const [ holder, waiter ] = [ await opened(t, server.url("foo")), await opened(t, server.url("foo", {}, proxy.port)) ]
    await holder.acquire()
    const asked = watch(waiter.acquire())
    const long = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'advisory' AND query_start < now() - interval '1.5 s'"
    await waitFor(async () => (await server.admin.query(long)).length === 1, { what: "the wait to be a long one" })
    proxy.dropRequests()
    await holder.release()
    await waitFor(async () => (await pids(server, true)).length === 1, { what: "the grant" })
    await server.admin.terminate(await pids(server, true))
    await holder.acquire()
    assert.equal(asked.settled, false)
    await proxy.pass()
    await holder.release()
    await asked.promise
    await waiter.release()
})

test("further connections go straight to the host that worked", async (t) => {
    const server = await postgres(t)
    const dead = await startProxy(1, t)
    const mutex = await opened(t, server.url("foo", { connect_timeout: 120 }).replace("127.0.0.1", `127.0.0.1:${dead.port},127.0.0.1`))
    await (await mutex.tryLock()).release()
    assert.equal(dead.accepted, 1)
})

test("a try whose reply was lost does not mistake its own session for another holder", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const relay = await startRelay(t, server)
    await server.admin.query("REVOKE EXECUTE ON FUNCTION pg_terminate_backend FROM PUBLIC")
    const mutex = await opened(t, server.url("foo", { ttl: 600 }, relay.port))
    await mutex.acquire()
    await mutex.release()
    relay.mute()
    const rejected = assert.rejects(mutex.tryAcquire(), { code: /ERR_(AUTH|CONNECT)/ })
    await waitFor(async () => (await pids(server, true)).length === 1, { what: "the try to take the lock" })
    relay.cut()
    await rejected
    await server.admin.query("GRANT EXECUTE ON FUNCTION pg_terminate_backend TO PUBLIC")
    await waitFor(async () => (await pids(server, true)).length === 0, { what: "the lock to be free" })
    await mutex.close()
})

test("a process that only calls query() follows a restart of the server", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const mutex = await opened(t, server.url("foo", { ttl: 2 }))
    // The end of its main connection would tell of the restart.
    await waitFor(async () => (await server.admin.sessions()).length === 0, { what: "the idle connection to close" })
    await mutex.query()
    let isUp = false
    const asking = waitFor(() => mutex.query().then(() => isUp, () => false), { what: "an answer" })
    await server.restart()
    isUp = true
    await asking
})

test("a silent connection that holds nothing is replaced long before the ttl", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const relay = await startRelay(t, server)
    const mutex = await opened(t, server.url("foo", { ttl: 600, connect_timeout: 5 }, relay.port))
    await mutex.withLock({ token: true }, () => {})
    relay.mute()
    await assert.rejects(mutex.acquire({ timeout: 1 }), { code: "ERR_TIMEOUT" })
    await mutex.acquire({ timeout: 120_000 })
    await mutex.close()
})

test("a wrong password is not hidden by another host that is down", async (t) => {
    const server = await postgres(t, { password: true })
    const url = server.url("foo", {}, { password: "wrong" }).replace(`:${server.port}`, `:${server.port},127.0.0.1:1`)
    await assert.rejects(opened(undefined, url), { code: "ERR_AUTH" })
})

test("no token is given for a lock whose session has ended unnoticed", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const relay = await startRelay(t, server)
    const [ reader, writer ] = [ await opened(t, server.url("foo", { ttl: 600 }, relay.port)), await opened(t, server.url("foo")) ]
    // After a wait, readers hold on a session of their own, which later ones join.
    await writer.acquire()
    const first = reader.lock({ shared: true })
    await waitFor(async () => (await pids(server, false)).length === 1, { what: "the reader to wait" })
    await writer.release()
    await first
    const [ [ port ] ] = await server.admin.query(`SELECT client_port FROM pg_stat_activity WHERE pid = ${(await pids(server, true))[0]}`)
    relay.lose(Number(port))
    const written = await writer.lock()
    assert.equal(await reader.tryLock({ shared: true }).catch(() => null), null)
    await written.release()
    await reader.close()
})

test("a reader that is granted the lock beside its former session ends that session, at whichever step the server comes back", async (t) => {
    const server = await postgres(t)
    const writer = await opened(t, server.url("foo"))
    for (const refusals of [ 1, 2, 3, 4 ]) {
        const relay = await startRelay(t, server)
        const reader = await opened(t, server.url("foo", { ttl: 600 }, relay.port))
        await writer.acquire()
        const reading = reader.acquire({ shared: true })
        await waitFor(async () => (await pids(server, false)).length === 1, { what: "the reader to wait" })
        await relay.refuse(() => {
            relay.cut()
            return writer.release()
        }, refusals)
        await reading
        await reader.release()
        assert.equal(await writer.tryAcquire(), true, `after ${refusals} refused connections`)
        await Promise.all([ writer.release(), reader.close() ])
    }
})

test("after a cut, the session that has ended the former ones does not keep the next one out of a small pool", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    const relay = await startRelay(t, await pgbouncer(t, server, { mode: "session", config: [ "default_pool_size = 2" ] }))
    const mutex = await opened(t, server.url("foo", { connect_timeout: 10 }, relay.port))
    await mutex.acquire()
    const lost = once(mutex, "lost")
    relay.cut()
    await lost
    await waitFor(async () => (await pids(server, true)).length === 0, { what: "the former session to be ended" })
    await mutex.acquire({ timeout: 120_000 })
    await mutex.close()
})

for (const [ who, options ] of [ [ "waiter", {} ], [ "thief", { steal: true } ] ])
    test(`the connection that is opened for a ${who} who gives up is there for the next`, async (t) => {
        const server = await postgres(t)
        const proxy = await startProxy(server, t)
        const holder = await opened(t, server.url("foo"))
        const mutex = await opened(t, server.url("foo", { connect_timeout: 30 }, proxy.port))
        await holder.acquire()
        proxy.delay(250)
        const [ before, stop ] = [ proxy.accepted, new AbortController() ]
        const first = assert.rejects(mutex.lock({ ...options, signal: stop.signal }))
        await waitFor(() => proxy.accepted === before + 2, { what: "one connection to wait and one to look after it" })
        stop.abort()
        await first
        proxy.delay(0)
        await waitFor(async () => (await server.admin.sessions()).length === 4, { what: "both to be open" })
        await holder.close()
        await mutex.close()
        await noLeftovers(server)
    })

test("a waiter takes over the connection that is being opened for one who gave up", async (t) => {
    const server = await postgres(t)
    const proxy = await startProxy(server, t)
    const holder = await opened(t, server.url("foo"))
    let logins = 0, letIn
    const gate = new Promise((resolve) => { letIn = resolve })
    const credentials = async () => ++logins > 1 ? gate : {}
    const mutex = await opened(t, server.url("foo", { connect_timeout: 60, ttl: 60 }, proxy.port), { credentials })
    await holder.acquire()
    const stop = new AbortController()
    const first = assert.rejects(mutex.lock({ signal: stop.signal }))
    await waitFor(() => logins === 3, { what: "one login to wait and one to look after it" })
    stop.abort()
    await first
    const { replies } = proxy.bytes
    const next = mutex.lock()
    await waitFor(() => proxy.bytes.replies > replies, { what: "the answer to its try" })
    letIn({})
    await waitFor(async () => (await pids(server, false)).length === 1, { what: "it to wait" })
    assert.equal(logins, 3)
    await holder.close()
    await next
    await mutex.close()
})

test("after a wait that a login has left too little time, the next opens a connection for the one behind it too", async (t) => {
    const server = await postgres(t)
    const proxy = await startProxy(server, t)
    const holder = await opened(t, server.url("foo"))
    const mutex = await opened(t, server.url("foo", { connect_timeout: 60, ttl: 60 }, proxy.port))
    await holder.acquire()
    proxy.delay(100)
    const loginsOfOneWait = async () => {
        const [ before, stop ] = [ proxy.accepted, new AbortController() ]
        const given = assert.rejects(mutex.lock({ signal: stop.signal }))
        await waitFor(async () => (await pids(server, false)).length === 1, { what: "it to wait" })
        stop.abort()
        await given
        await waitFor(async () => (await pids(server, false)).length === 0, { what: "it to leave" })
        return proxy.accepted - before
    }
    await loginsOfOneWait()
    await waitFor(async () => await loginsOfOneWait() === 2, { what: "two logins for one wait" })
    await holder.close()
    await mutex.close()
    await noLeftovers(server)
})
