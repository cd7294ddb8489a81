// Holds on Redis: what keeps them, what ends them, and who is told.
import assert from "node:assert/strict"
import { test } from "node:test"
import { setTimeout as sleep } from "node:timers/promises"
import { LockManager } from "../../index.mjs"
import { assertSooner } from "../support/fewest.mjs"
import { testHolds, testRestart } from "../servers/holds.mjs"
import { contender, ended, freed, holder, opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { noLeftovers, redis } from "../support/servers.mjs"
import { hasCode, retryAfterStall } from "../support/stalls.mjs"
import { waitFor } from "../support/waiting.mjs"

watchLeaks()

testHolds(redis, 8)
testRestart((t) => redis(t, { persistent: true, config: [ "appendfsync always" ] }))

test("readers of a killed process are cleaned up like any holder", async (t) => {
    const server = await redis(t)
    const child = await holder(t, server.url("foo", { ttl: 2 }), { shared: true })
    const mutex = await opened(t, server.url("foo", { ttl: 60 }))
    const reader = await mutex.lock({ shared: true })
    const waiting = mutex.lock()
    await pending(mutex, 1)
    await child.kill("SIGKILL")
    await reader.release()
    const lock = await waiting
    assert.equal((await mutex.query()).held.length, 1)
    await lock.release()
    await mutex.close()
    await noLeftovers(server)
})

test("a killed waiter is skipped", async (t) => {
    const server = await redis(t)
    const url = server.url("foo", { ttl: 12 })
    const mutex = await opened(t, url)
    const lock = await mutex.lock()
    const dead = await contender(t, url)
    await dead.send({ do: "lock" })
    await pending(mutex, 1)
    const [ place ] = await server.admin.command("HVALS", "{foo/lock.IPC-Mutex-rpm}:info")
    const [ instance ] = /\b[0-9a-f]{32}\b/.exec(place)
    const alive = await contender(t, url)
    await alive.send({ do: "lock" })
    await pending(mutex, 2)
    await dead.kill("SIGKILL")
    await waitFor(async () => (await server.admin.command("PUBSUB", "CHANNELS", `*${instance}*`)).length === 0, { what: "the server to notice" })
    const beats = await server.admin.command("ZRANGE", "{foo/lock.IPC-Mutex-rpm}:beats", 0, -1, "WITHSCORES")
    const end = Number(beats[beats.findIndex((owner) => owner.startsWith(instance)) + 1])
    await lock.release()
    const { token } = await alive.message("held")
    // A token is the moment of the grant by the server's clock, in microseconds.
    assert.ok(Number(token) / 1000 < end, "without waiting for the dead one's time to run out")
    await freed(alive)
    await ended(alive)
    await mutex.close()
    await noLeftovers(server, { timeout: 60_000 }) // the dead waiter's place runs out by itself
})

test("a dead waiter keeps nobody from a lock that is free for them", async (t) => {
    const server = await redis(t)
    const url = (ttl) => server.url("foo", { ttl })
    const mutex = await opened(t, url(90))
    const other = await opened(t, url(60)) // another client of the server, in the eyes of this process
    for (const shared of [ false, true ]) {
        const lock = await mutex.lock({ shared })
        const dead = await contender(t, url(90))
        await dead.send({ do: "lock" })
        await pending(mutex, 1)
        const waiter = (await server.admin.command("HVALS", "{foo/lock.IPC-Mutex-rpm}:info")).join()
        await dead.kill("SIGKILL")
        await waitFor(async () => !(await server.admin.command("PUBSUB", "CHANNELS", "*")).some((name) => waiter.includes(name)),
            { what: "the server to notice" })
        if (!shared)
            await lock.release()
        const tried = await other.tryLock({ shared })
        assert.ok(tried, shared ? "beside readers" : "free")
        await tried.release()
        const waited = await other.lock({ shared, timeout: 45_000 })
        await waited.release()
        if (shared)
            await lock.release()
        await server.admin.command("DEL", "{foo/lock.IPC-Mutex-rpm}:queue", "{foo/lock.IPC-Mutex-rpm}:beats", "{foo/lock.IPC-Mutex-rpm}:info")
    }
    await mutex.close()
    await other.close()
})

// The first renewal, after 20 s, would let the reader in too.
test("a reader whose connection comes back goes in beside others at once", (t) => assertSooner(18_000, async () => {
    const server = await redis(t)
    const proxy = await startProxy(server, t)
    const far = await opened(t, server.url("foo", { ttl: 240 }, proxy.port))
    const [ writer, reader ] = [ await opened(t, server.url("foo", { ttl: 120 })), await opened(t, server.url("foo", { ttl: 60 })) ]
    const written = await writer.lock()
    const waiting = far.lock({ shared: true })
    await pending(writer, 1)
    await proxy.refuse()
    proxy.reset()
    await waitFor(async () => (await server.admin.command("PUBSUB", "CHANNELS", "IPC-Mutex-rpm:*")).every((name) => name.includes("ipc-mutex:")),
        { what: "the server to notice" })
    await written.release()
    const read = await reader.lock({ shared: true })
    assert.equal((await reader.query()).held.length, 1, "no other connection of this process hears in its place")
    const begun = performance.now()
    await proxy.pass()
    const lock = await waiting
    const duration = performance.now() - begun
    await lock.release()
    await read.release()
    for (const mutex of [ far, writer, reader ])
        await mutex.close()
    await noLeftovers(server)
    return duration
}))

test("that the server refuses one lock keeps nobody from hearing that another is lost", async (t) => {
    const server = await redis(t)
    const [ foo, bar ] = [ await opened(t, server.url("foo", { ttl: 12 })), await opened(t, server.url("bar", { ttl: 12 })) ]
    const [ lock, other ] = [ await foo.lock(), await bar.lock() ]
    await server.admin.command("SET", "{bar/lock.IPC-Mutex-rpm}:queue", "something else")
    await server.admin.command("DEL", "foo/lock.IPC-Mutex-rpm")
    await waitFor(() => lock.signal.aborted, { timeout: 60_000 })
    assert.match(lock.signal.reason.message, /no longer has/)
    await server.admin.command("DEL", "{bar/lock.IPC-Mutex-rpm}:queue")
    await other.release().catch(({ code }) => assert.equal(code, "ERR_LOCK_LOST")) // where the machine stood still
    await foo.close()
    await bar.close()
})

test("a holder is told when its key is deleted, and does not free what others took since", async (t) => {
    const server = await redis(t)
    const mutex = await opened(t, server.url("foo", { ttl: 3 }))
    const lock = await mutex.lock()
    await server.admin.command("DEL", "foo/lock.IPC-Mutex-rpm")
    await server.admin.command("SET", "foo/lock.IPC-Mutex-rpm", "1700000000000", "PX", 60_000)
    await waitFor(() => lock.signal.aborted)
    assert.equal(lock.signal.reason.code, "ERR_LOCK_LOST")
    await assert.rejects(lock.release(), { code: "ERR_LOCK_LOST" })
    assert.equal(await server.admin.command("GET", "foo/lock.IPC-Mutex-rpm"), "1700000000000")
})

// With max_hold, a release goes past the express lane, which has a script of its own.
for (const limit of [ {}, { max_hold: 6000 } ])
    test(`a release after an unnoticed loss leaves the next holder its lock${limit.max_hold ? ", with max_hold" : ""}`, async (t) => {
        const server = await redis(t), key = "foo/lock.IPC-Mutex-rpm"
        const lock = await (await opened(t, server.url("foo", { ttl: 900, connect_timeout: 60, ...limit }))).lock()
        const value = (await server.admin.command("GET", key)).replace(/^ipc-mutex:x \S+/, "ipc-mutex:x other")
        await server.admin.command("SET", key, value, "PX", 900_000)
        const outcome = await lock.release().catch(({ code }) => code)
        assert.deepEqual([ await server.admin.command("GET", key), outcome ], [ value, "ERR_LOCK_LOST" ])
    })

test("close() frees the lock although another mutex keeps the connection open", async (t) => {
    const url = (await redis(t)).url("foo", { ttl: 900, connect_timeout: 60 }), mutex = await opened(t, url), other = await opened(t, url)
    await mutex.lock()
    await mutex.close()
    assert.equal(await other.tryAcquire(), true)
})

test("a server that restarts without its data is noticed by the holder without a renewal, and a waiter goes on waiting", async (t) => {
    const server = await redis(t)
    const url = server.url("foo", { ttl: 900, connect_timeout: 60 })
    const mutex = await opened(t, url)
    const child = await contender(t, url)
    const lock = await mutex.lock()
    await child.send({ do: "lock" })
    await pending(mutex, 1)
    await server.kill()
    await server.start()
    await waitFor(() => lock.signal.aborted)
    assert.equal(lock.signal.reason.code, "ERR_LOCK_LOST")
    const { token } = await child.message("held")
    assert.ok(token > lock.token, "tokens grow though the counter is gone")
    await freed(child)
})

test("many who begin at once on a new server do not each send it the script", async (t) => {
    const server = await redis(t)
    const locks = new LockManager(server.url(""))
    const held = await Promise.all(Array.from({ length: 300 }, (_, at) => locks.lock(`${at}`)))
    await Promise.all(held.map((lock) => lock.release()))
    const [ , sent ] = /cmdstat_eval:calls=(\d+)/.exec(await server.admin.command("INFO", "commandstats"))
    // Some of the 600 calls overtake the one that brings a script.
    assert.ok(sent < held.length, sent)
    await locks.close()
})

test("a server that is too busy to renew all holds at once keeps them", async (t) => {
    const server = await redis(t)
    const proxy = await startProxy(server, t)
    await retryAfterStall(t, async (stretch) => {
        const locks = new LockManager(server.url("", { ttl: 2 * stretch }, proxy.port))
        try {
            const grants = Array.from({ length: 1000 }, (_, at) => locks.lock(`${at}`))
            await Promise.allSettled(grants)
            proxy.trickle(2500 / stretch) // a renewal of all takes longer than the time to the next one
            await sleep(2200 * stretch)
            await proxy.pass()
            const releases = grants.map(async (grant) => (await grant).release())
            await Promise.allSettled(releases)
            await Promise.all(releases)
        }
        finally {
            await locks.close()
        }
    }, { passes: 2, explains: hasCode("ERR_LOCK_LOST", "ERR_CONNECT") })
})

test("to renew an exclusive hold costs the server two commands, however many there are", async (t) => {
    const server = await redis(t)
    const locks = new LockManager(server.url("", { ttl: 12 }))
    const held = await Promise.all(Array.from({ length: 100 }, (_, at) => locks.lock(`${at}`)))
    const keys = await server.admin.command("KEYS", "*/lock.IPC-Mutex-rpm")
    assert.equal(keys.length, held.length)
    const forEachKey = (command) => Promise.all(keys.map((key) => server.admin.command(command, key)))
    const countsAfterRenewal = async () => {
        await forEachKey("PERSIST")
        await waitFor(async () => (await forEachKey("PTTL")).every((left) => left > 0), { what: "a renewal of each hold" })
        return await server.admin.commandCounts()
    }
    // The first renewal may have begun before the last grants. It then renews those requests as waiters, by the script that calls ZREM.
    const before = await countsAfterRenewal(), after = await countsAfterRenewal()
    assert.equal(after.zrem, before.zrem)
    await Promise.all(held.map((lock) => lock.release()))
    await locks.close()
})

test("detectDeadlocks lets a returned nested call wait for the end of max_hold", async (t) => {
    const server = await redis(t), locks = new LockManager(server.url("", { max_hold: 3600 }), { detectDeadlocks: true })
    await locks.open()
    let nested
    const held = locks.withLock("cart", async () => nested = locks.withLock("cart", () => {})).catch(() => {})
    await waitFor(() => nested !== undefined)
    // The detector judges within a turn of the event loop, and each query takes one.
    for (let count = 0; count < 3; count++)
        await locks.isLocked("other")
    await Promise.all([ locks.close(), held ])
    await assert.rejects(nested, { code: "ERR_CLOSED" })
})

test("max_hold ends a hold as lost", (t) => retryAfterStall(t, async (stretch) => {
    const server = await redis(t)
    const mutex = await opened(t, server.url("foo", { max_hold: 0.3 * stretch }))
    const lock = await mutex.lock()
    await waitFor(() => lock.signal.aborted)
    assert.equal(lock.signal.reason.code, "ERR_LOCK_LOST")
    const next = await opened(t, server.url("foo"))
    await (await next.lock()).release()
}, { explains: hasCode("ERR_LOCK_LOST") }))

test("a token is the server's time, or one more than a counter that is ahead of that", async (t) => {
    const server = await redis(t)
    const mutex = await opened(t, server.url("foo"))
    const count = (value) => server.admin.command("SET", "{foo/lock.IPC-Mutex-rpm}:token", String(value))
    const time = async () => (await server.admin.command("TIME")).map(BigInt).reduce((seconds, micros) => seconds * 1_000_000n + micros)
    for (const shared of [ false, true ]) {
        const next = () => mutex.withLock({ shared }, ({ token }) => token)
        for (const behind of [ 9, "no number", await time() ]) {
            await count(behind)
            const [ before, token, after ] = [ await time(), await next(), await time() ]
            assert.ok(before <= token && token <= after, `${token} after ${behind}`)
        }
        const ahead = await time() + 3_600_000_000n
        await count(ahead)
        assert.deepEqual([ await next(), await next() ], [ ahead + 1n, ahead + 2n ])
    }
})

test("request() reports a loss that only its release finds, unless its callback has failed", async (t) => {
    const server = await redis(t, { params: { ttl: 600, connect_timeout: 120 } })
    const locks = new LockManager(server.url(""))
    const lose = () => server.admin.command("FLUSHALL")
    await assert.rejects(locks.request("foo", { mode: "shared" }, lose), { name: "AbortError" })
    const error = await locks.request("foo", { mode: "shared" }, () => lose().then(() => assert.fail("mine"))).catch((error) => error)
    await locks.close()
    assert.deepEqual([ error.message, error.releaseError?.code ], [ "mine", "ERR_LOCK_LOST" ])
})
