// A backlog of calls, as after an outage, on the servers that a process asks only a few things at a time.
import assert from "node:assert/strict"
import { test } from "node:test"
import { setTimeout } from "node:timers/promises"
import { LockManager, Mutex } from "../../index.mjs"
import { startFront } from "../consul/front.mjs"
import { opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { consul, etcd, postgres, redis, servers } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"

watchLeaks()

const COUNT = 1000

/**
 * Begins to measure traffic. The result fails if `calls` calls have caused `bytesEach` bytes each.
 * Redis counts commands instead: the first use of a script sends 20 kB, and scheduling decides which client sends them.
 * A call sends its script whole at most after a miss. The other whole scripts are probes for shards, and do not count.
 */
async function measureTraffic (server, proxy, calls, bytesEach) {
    const commands = async () => {
        const counts = await server.admin.commandCounts()
        return [ "ping", "evalsha" ].reduce((sum, name) => sum + (counts[name] ?? 0), 0)
    }
    const [ read, most, unit ] = server.name === "redis" ? [ commands, calls / 10, "commands" ] : [ () => proxy.bytes.requests, calls * bytesEach, "bytes" ]
    const before = await read()
    return async () => {
        const sent = await read() - before
        assert.ok(sent > 0 && sent < most, `${sent} ${unit}`)
    }
}

for (const [ name, start ] of Object.entries({ consul, postgres }))
    test(`${name}: releases do not wait until all other locks are taken`, async (t) => {
        const server = await start(t, { params: { ttl: 600, connect_timeout: 120 } })
        // In this thread, so that nothing is granted while this test stands still.
        const proxy = await startProxy(server, t)
        const mutexes = Array.from({ length: COUNT }, (_, at) => new Mutex(server.url(`foo${at}`, {}, proxy.port)))
        await Promise.all(mutexes.map((mutex) => mutex.open()))
        proxy.delay(5)
        let held = 0, most = 0
        await Promise.all(mutexes.map(async (mutex) => {
            await mutex.acquire()
            most = Math.max(most, ++held)
            await mutex.release()
            held--
        }))
        await Promise.all(mutexes.map((mutex) => mutex.close()))
        assert.ok(most < COUNT / 2, `${most} were held at once`)
    })

for (const [ name, start ] of Object.entries(servers))
    test(`${name}: tries that find the server stalled ask it together, and so do not crowd out renewals`, async (t) => {
        const MANY = 10_000
        const server = await start(t, { params: { ttl: 600, connect_timeout: 120 } })
        const proxy = await startProxy(server, t)
        const [ holder, mutex ] = [ await opened(t, server.url("foo")), await opened(t, server.url("foo", {}, proxy.port)) ]
        const lock = await holder.lock(), waiting = mutex.lock(), tries = []
        await pending(holder, 1)
        const checkTraffic = await measureTraffic(server, proxy, MANY, 2)
        proxy.delay(200)
        // One that is not answered from what the server said a moment ago.
        await waitFor(async () => {
            tries.push(mutex.tryLock())
            return Promise.race([ tries.at(-1), setTimeout(100, true) ])
        }, { timeout: 60_000, what: "a try to look for the server" })
        for (let count = 0; count < MANY; count++)
            tries.push(mutex.tryLock())
        assert.deepEqual(new Set(await Promise.all(tries)), new Set([ null ]))
        proxy.delay(0)
        await lock.release()
        await (await waiting).release()
        await Promise.all([ holder.close(), mutex.close() ])
        await checkTraffic()
    })

// On etcd, that goes only once the process has given its lease up. PostgreSQL shows in `crates/postgres/tests/servers/`.
for (const [ name, start ] of Object.entries({ consul, redis }))
    test(`${name}: calls that fail while the server is away leave nothing to clear away`, async (t) => {
        const server = await start(t, { params: { ttl: 600, connect_timeout: 120 } })
        const proxy = await startProxy(server, t)
        const manager = new LockManager(server.url("", {}, proxy.port))
        const kept = await manager.lock("kept")
        await proxy.refuse()
        proxy.reset()
        const attempt = (at) => assert.rejects(manager.tryLock(`backlog${at}`), { code: "ERR_CONNECT" })
        await attempt("first")
        await Promise.all(Array.from({ length: COUNT }, (_, at) => attempt(at)))
        const checkTraffic = await measureTraffic(server, proxy, COUNT, 50)
        await proxy.pass()
        await manager.withLock("next", () => {})
        await kept.release().catch(() => {})
        await manager.close()
        await checkTraffic()
    })

for (const [ name, start ] of Object.entries(servers))
    test(`${name}: many calls of query() share a few reads, each begun after the call`, async (t) => {
        const server = await start(t, { params: { ttl: 600, connect_timeout: 120 } })
        const proxy = await startProxy(server, t)
        const manager = new LockManager(server.url("", {}, proxy.port))
        await manager.lock("first")
        await manager.query()
        proxy.delay(20)
        const checkTraffic = await measureTraffic(server, proxy, COUNT, 50)
        const early = Array.from({ length: COUNT }, () => manager.query())
        await Promise.race(early)
        await manager.lock("second")
        const late = Array.from({ length: COUNT }, () => manager.query())
        for (const { held } of await Promise.all(late))
            assert.deepEqual(held.map((each) => each.name), [ "first", "second" ])
        await Promise.all(early)
        await checkTraffic()
        await manager.close()
    })

test("consul: calls that were given up leave no reads in line", async (t) => {
    const server = await consul(t, { params: { ttl: 600, connect_timeout: 120 } })
    let reads = 0, letThrough
    const held = new Promise((resolve) => { letThrough = resolve })
    const port = await startFront(t, server, () => {}, (_, url) => url.includes("/backlog") ? (reads++, held) : undefined)
    const manager = new LockManager(server.url("", {}, port))
    await manager.open()
    const aborts = Array.from({ length: COUNT }, () => new AbortController())
    const calls = Promise.allSettled(aborts.map(({ signal }, at) => manager.lock(`backlog${at}`, { signal })))
    await waitFor(() => reads > 0, { what: "the first read" })
    aborts.forEach((abort) => abort.abort())
    await calls
    letThrough()
    await manager.withLock("next", () => {})
    await manager.close()
    assert.ok(reads < COUNT / 2, `${reads} reads`)
})

test("etcd: with a password, a reader whose view was out of date does not go to the end of the line", async (t) => {
    const server = await etcd(t, { password: true, params: { ttl: 60, connect_timeout: 60 } })
    const proxy = await startProxy(server, t)
    const [ writer, readers ] = [ await opened(t, server.url("foo")), await opened(t, server.url("foo", {}, proxy.port)) ]
    const lock = await writer.lock()
    const asked = Array.from({ length: 400 }, () => readers.lock({ shared: true }))
    await pending(writer, asked.length)
    const entries = async () => Number(/^etcd_server_proposals_applied_total (\S+)/m.exec(await (await fetch(`http://127.0.0.1:${server.port}/metrics`)).text())[1])
    proxy.delay(50)
    const before = await entries()
    await lock.release()
    // All have seen the lock free, and only the first finds it so.
    let count = 0
    await new Promise((resolve) => asked.forEach((ask) => ask.then(() => ++count === 10 && resolve())))
    const sent = await entries() - before
    proxy.delay(0)
    await Promise.all(asked.map(async (ask) => (await ask).release()))
    await Promise.all([ writer.close(), readers.close() ])
    assert.ok(sent < asked.length, `${sent} transactions until ten were in`)
})

/** After a lock that has a leader key, a process reads the next ones before it takes them. */
const markAsUsed = (server, name) => server.admin.call("PUT", `/v1/kv/IPC-Mutex-RPM/${name}/leader`, "")

/** Makes many calls. The result aborts those that still wait, which is quicker than serving them. */
function startBacklog (manager) {
    const abort = new AbortController(), { signal } = abort
    const call = (_, at) => manager.withLock(`backlog${at}`, { signal }, () => {}).catch((error) => assert.equal(error, signal.reason))
    const calls = Promise.all(Array.from({ length: COUNT }, call))
    return () => {
        abort.abort()
        return calls
    }
}

for (const kind of [ "reads", "transactions" ])
    test(`consul: a release does not wait for the ${kind} of new calls`, async (t) => {
        const server = await consul(t, { params: { ttl: 600, connect_timeout: 120 } })
        let sent = 0, sentBefore, letThrough
        const held = new Promise((resolve) => { letThrough = resolve })
        const port = await startFront(t, server, () => {}, (body, url) => {
            if (body.includes("/kept/") && body.includes("unlock"))
                sentBefore ??= sent
            return (kind === "reads" ? url : body).includes("/backlog") ? (sent++, held) : undefined
        })
        const manager = new LockManager(server.url("", {}, port))
        if (kind === "reads")
            await markAsUsed(server, "kept")
        const lock = await manager.lock("kept")
        const giveUp = startBacklog(manager)
        await waitFor(() => sent > 0, { what: "the first request" })
        const released = lock.release()
        letThrough()
        await released
        await giveUp()
        await manager.close()
        assert.ok(sentBefore < COUNT / 2, `${sentBefore} ${kind} came first`)
    })

test("consul: waiters that give up while the server is silent do not each leave it a request, which it would count as a connection", async (t) => {
    const LIMIT = 3000, AT_A_TIME = 8
    const server = await consul(t, { params: { ttl: 600, connect_timeout: 120 } })
    let frozen, thaw, reads = 0
    const port = await startFront(t, server, () => {}, (_, url) => frozen && !url.includes("index=") ? (reads++, frozen) : undefined)
    const [ holder, waiters ] = [ new LockManager(server.url("")), new LockManager(server.url("", { connect_timeout: LIMIT / 1000 }, port)) ]
    const names = Array.from({ length: 200 }, (_, at) => `backlog${at}`)
    const lock = await holder.lock(names)
    const aborts = names.map(() => new AbortController())
    const calls = Promise.allSettled(aborts.map(({ signal }, at) => waiters.lock(names[at], { signal })))
    await waitFor(async () => (await holder.query()).pending.length === names.length, { timeout: 60_000, backOff: true, what: "all to wait" })
    frozen = new Promise((resolve) => { thaw = resolve })
    const start = performance.now(), passed = () => performance.now() - start
    await waitFor(() => (aborts.pop()?.abort(), aborts.length === 0 && passed() > 2 * LIMIT), { timeout: 60_000, every: 10 })
    // Each that has left may take all its time, and be sent again on another connection.
    const [ sent, most ] = [ reads, 2 * AT_A_TIME * Math.ceil(passed() / LIMIT) ]
    frozen = thaw()
    await calls
    await lock.release()
    await Promise.all([ holder.close(), waiters.close() ])
    assert.ok(sent <= most, `${sent} reads`)
})

test("consul: a release does not wait for the read of a new call for the same lock", async (t) => {
    const server = await consul(t, { params: { ttl: 600, connect_timeout: 120 } })
    let reads = 0, latency = 200
    const port = await startFront(t, server, () => {}, (_, url) => url.includes("/backlog") ? (reads++, setTimeout(latency)) : undefined)
    const manager = new LockManager(server.url("", {}, port))
    await markAsUsed(server, "kept")
    const [ first, second ] = [ await manager.lock("kept", { shared: true }), await manager.lock("kept", { shared: true }) ]
    await first.release()
    const other = new LockManager(server.url("")), written = other.withLock("kept", () => {})
    await waitFor(async () => (await other.query()).pending.length === 1, { what: "the writer to wait" })
    const giveUp = startBacklog(manager), calls = []
    for (let count = 0; count < 4; count++) {
        const before = reads
        await waitFor(() => reads > before + 8, { what: "some reads" })
        calls.push(manager.withLock("kept", { shared: true }, () => {}))
    }
    await second.release()
    const readsBefore = reads
    latency = 0
    await Promise.all([ giveUp(), written, ...calls ])
    await Promise.all([ manager.close(), other.close() ])
    assert.ok(readsBefore < COUNT / 2, `${readsBefore} reads came first`)
})

test("postgres: calls that were given up in line are not sent", async (t) => {
    const server = await postgres(t, { params: { ttl: 600, connect_timeout: 120 } })
    const proxy = await startProxy(server, t)
    const manager = new LockManager(server.url("", {}, proxy.port))
    const sentFor = async (work) => {
        const before = proxy.bytes.requests
        await work()
        return proxy.bytes.requests - before
    }
    const names = Array.from({ length: COUNT }, (_, at) => `backlog${at}`)
    const served = await sentFor(() => Promise.all(names.map((name) => manager.withLock(name, () => {}))))
    proxy.delay(200)
    const givenUp = await sentFor(async () => {
        await Promise.allSettled(names.map((name) => manager.withLock(name, { timeout: 100 }, () => {})))
        proxy.delay(0)
        await manager.withLock("next", () => {})
    })
    await manager.close()
    assert.ok(givenUp < served / 2, `${givenUp} of ${served} bytes`)
})
