// Locks on Redis that are taken from whoever has them.
import assert from "node:assert/strict"
import { test } from "node:test"
import { LockManager } from "../../index.mjs"
import { testCutReleases, testCutThefts, testSteal } from "../servers/steal.mjs"
import { startChild } from "../support/children.mjs"
import { opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { legacy } from "../support/legacy.mjs"
import { startProxy } from "../support/proxy.mjs"
import { redis, redisCluster } from "../support/servers.mjs"
import { settled } from "../support/settling.mjs"
import { waitFor } from "../support/waiting.mjs"
import { PATIENT } from "./topology.mjs"

watchLeaks()

testSteal(redis, { left: { ignore: /:token$|:stolen:/ } })
testCutThefts(redis)
testCutReleases(redis)

test("a hold that was taken by the express lane, in another process, ends like any other", async (t) => {
    const server = await redis(t)
    const url = server.url("foo", { ttl: 60, connect_timeout: 60 })
    const mutex = await opened(t, url)
    const child = await startChild(t, new URL("./laned.mjs", import.meta.url), [ url, "robbed" ])
    const { ways } = await child.message("ready", { timeout: 60_000 })
    assert.equal(typeof ways.at(-1), "string")
    const thief = await mutex.lock({ steal: true })
    assert.equal((await child.message("lost", { timeout: 60_000 })).code, "ERR_LOCK_LOST")
    assert.equal((await child.message("refused", { timeout: 60_000 })).code, "ERR_LOCK_LOST")
    assert.equal(await mutex.tryAcquire(), false)
    await thief.release()
    await child.success()
})

test("a hold that is just leaving the express lane hears of its theft", async (t) => {
    const server = await redis(t)
    // The first renewal would tell it after 30 s. Not the same process, as far as either knows: the parameters differ.
    const [ victim, thief ] = [ 900, 901 ].map((ttl) => new LockManager(server.url("", { ttl, connect_timeout: 60 })))
    try {
        for (let round = 0; round < 20; round++) {
            const names = Array.from({ length: 200 }, (_, at) => `${round}:${at}`)
            const held = await Promise.all(names.map((name) => victim.lock(name)))
            // A second call for a name takes its hold out of the lane.
            const tries = new Promise((resolve) => {
                held[0].signal.addEventListener("abort", () => resolve(Promise.all([ ...names ].reverse().map((name) => victim.tryLock(name)))))
            })
            await Promise.all(names.map((name) => thief.lock(name, { steal: true })))
            await waitFor(() => held.every(({ signal }) => signal.aborted), { what: "the news of all thefts", timeout: 25_000 })
            await tries
        }
    }
    finally {
        await Promise.all([ victim.close(), thief.close() ])
    }
})

test("who may not subscribe hears with the next renewal", async (t) => {
    const server = await redis(t, { password: true })
    await server.admin.command("ACL", "SETUSER", "deaf", "on", ">its-secret", "~*", "&*", "+@all", "-subscribe")
    const holder = await opened(t, server.url("foo", { user: "deaf", connect_timeout: 60, ttl: 6 }, { password: "its-secret" }))
    const mutex = await opened(t, server.url("foo", { ttl: 60 }))
    const lock = await holder.lock()
    const alive = setInterval(() => {}, 1000)
    // Not the same process, as far as either knows: the parameters differ.
    const thief = await mutex.lock({ steal: true })
    await new Promise((resolve) => { lock.signal.addEventListener("abort", resolve, { once: true }) })
    clearInterval(alive)
    assert.equal(lock.signal.reason.code, "ERR_LOCK_LOST")
    assert.equal(thief.signal.aborted, false)
    await thief.release()
})

test("a process of 1.1.2 loses its key to a thief", async (t) => {
    const server = await redis(t)
    const mutex = await opened(t, server.url("foo", { ttl: 60 }))
    const other = legacy(server)
    t.after(() => other.close())
    await other.acquire("foo")
    const thief = await mutex.lock({ steal: true })
    assert.deepEqual((await mutex.query()).held.map(({ pid }) => pid), [ process.pid ])
    assert.equal(await other.tryAcquire("foo"), false)
    await thief.release()
    assert.equal(await other.tryAcquire("foo"), true)
    await other.release("foo")
})

test("a thief whose answer is lost, and who cannot connect again, takes the lock that its renewals keep", async (t) => {
    const server = await redis(t)
    const calls = await startProxy(server, t)
    const front = await startProxy(calls, t)
    // With max_hold there is no express lane, so there are only two connections.
    const url = server.url("foo", { ttl: 60, connect_timeout: 60, max_hold: 3600 }, front.port), thief = await opened(t, url)
    front.turnTo(server.port, { keep: true })
    await settled(server, url, thief)
    // From now on the server knows the script.
    await (await thief.lock({ steal: true })).release()
    await front.refuse()
    calls.dropReplies()
    const stealing = thief.lock({ steal: true, timeout: 60_000 })
    const watcher = await opened(t, server.url("foo", { connect_timeout: 60 }))
    await waitFor(async () => (await watcher.query()).held.length === 1, { what: "the theft" })
    calls.reset()
    const lock = await stealing
    await front.pass()
    await lock.release()
})

test("a waiter whose grant was stolen while it stood still waits on, and keeps its next grant", async (t) => {
    const server = await redis(t)
    const proxy = await startProxy(server, t)
    const holder = await opened(t, server.url("foo", { ttl: 60 }))
    const waiter = await opened(t, server.url("foo", { ttl: 6, connect_timeout: 60 }, proxy.port))
    const first = await holder.lock()
    const waiting = waiter.lock()
    const waits = () => waitFor(async () => (await holder.query()).pending.length === 1, { what: "the waiter" })
    await waits()
    proxy.freeze()
    await first.release()
    const stolen = await holder.lock({ steal: true })
    await waitFor(async () => (await server.admin.command("KEYS", "*:stolen:*")).length === 0, { timeout: 60_000, what: "the stolen lease to be over" })
    await proxy.pass()
    await waits()
    await stolen.release()
    await (await waiting).release()
})

for (const [ where, start ] of [ [ "a single server", redis ], [ "a cluster", (t) => redisCluster(t, { replicas: 0 }) ] ])
    test(`on ${where}, a steal and a hand-over write their tokens to the high-water key, and a theft has one note`, async (t) => {
        const server = await start(t), { admin } = server.nodes?.[0] ?? server
        const id = await server.idOn?.(server.nodes[0]) ?? "foo"
        const [ thief, waiter ] = await Promise.all([ 600, 601 ].map((ttl) => opened(t, server.url(id, { ...PATIENT, ttl }))))
        const highWater = async () => Promise.all((await admin.command("KEYS", "*")).filter((key) => /^\{(\d+\}lock|\/lock).*:token$/.test(key))
            .map(async (key) => BigInt(await admin.command("GET", key))))
        // A holder that never hears of the theft, so that its note stays.
        await admin.command("SET", `${id}/lock.IPC-Mutex-rpm`, "ipc-mutex:x deaf-1 - {}", "PX", 600_000)
        const stolen = await thief.lock({ steal: true })
        assert.deepEqual(await highWater(), [ stolen.token ])
        const waiting = waiter.lock()
        await pending(thief, 1)
        await stolen.release()
        const handed = await waiting
        assert.deepEqual(await highWater(), [ handed.token ])
        const notes = `{${id}/lock.IPC-Mutex-rpm}:stolen:owners`
        assert.deepEqual(await admin.command("KEYS", "*:stolen:*"), [ notes ])
        assert.deepEqual(await admin.command("ZRANGE", notes, 0, -1), [ "deaf-1" ])
        await handed.release()
    })
