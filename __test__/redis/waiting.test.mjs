// Waiting on Redis.
import assert from "node:assert/strict"
import { test } from "node:test"
import { over, split } from "../servers/network.mjs"
import { testCrowd, testWaiting } from "../servers/waiting.mjs"
import { contender, holder, opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { redis } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { NO_LANE } from "./topology.mjs"

watchLeaks()

testCrowd(redis, async (server) => Object.values(await server.admin.commandCounts()).reduce((sum, count) => sum + count, 0), 3600)
testWaiting(redis)

test("a waiter sends nothing while it waits but its renewals", async (t) => {
    const server = await redis(t)
    const url = server.url("foo", { ttl: 3600, grace: 0 }) // no renewal comes into the count
    const child = await holder(t, url)
    const mutex = await opened(t, url)
    const waiting = mutex.lock()
    await pending(mutex, 1)
    const { evalsha, eval: whole = 0 } = await server.admin.commandCounts()
    await server.admin.command("BLPOP", "nothing", "0.5") // lets half a second pass at the server
    const after = await server.admin.commandCounts()
    assert.equal(after.evalsha + (after.eval ?? 0), evalsha + whole)
    await child.send({ do: "release" })
    await (await waiting).release()
})

test("waiters that have died are passed over once, not by every script", async (t) => {
    const DEAD = 200, TRIES = 50
    const server = await redis(t)
    const url = server.url("foo", { ttl: 3600 })
    const mutex = await opened(t, url)
    const lock = await mutex.lock()
    const crowd = await contender(t, url)
    for (let count = 0; count < DEAD; count++)
        await crowd.send({ do: "lock", shared: true })
    await pending(mutex, DEAD)
    const listeners = async () => (await server.admin.command("PUBSUB", "CHANNELS")).length
    const alive = await listeners()
    await crowd.kill()
    await waitFor(async () => await listeners() < alive)
    await lock.release()
    const commands = async () => Object.values(await server.admin.commandCounts()).reduce((sum, count) => sum + count, 0)
    const before = await commands()
    for (let count = 0; count < TRIES; count++) {
        // Otherwise, a release after a second would leave the lock free for 1.1.2, and the next try would fail.
        assert.equal(await server.admin.command("DEL", "{foo/lock.IPC-Mutex-rpm}:turns"), 1)
        await (await mutex.tryLock({ shared: true })).release()
    }
    const each = (await commands() - before) / TRIES
    assert.ok(each < DEAD / 2, `${each} commands for each hold`)
})

test("a subscription that a waiter asked for before it gave up is there for the next", async (t) => {
    const all = await split(t, redis, { connect_timeout: 60, ...NO_LANE })
    const { proxy, far, near } = all
    const lock = await near.lock(), stop = new AbortController()
    let subscriptions = 0
    proxy.screen((bytes) => { subscriptions += bytes.toString().split("\nSUBSCRIBE\r").length - 1 })
    proxy.delay(250)
    const first = assert.rejects(far.lock({ shared: true, signal: stop.signal }))
    await waitFor(() => subscriptions > 0, { what: "the subscription" })
    stop.abort()
    await first
    const next = far.lock({ shared: true })
    await pending(near, 1)
    assert.equal(subscriptions, 1)
    await lock.release()
    await (await next).release()
    await over(all)
})

test("a script that the server has forgotten is sent with the first repetition, each time", async (t) => {
    const server = await redis(t)
    const mutex = await opened(t, server.url("foo", { ttl: 3600, grace: 0, ...NO_LANE }))
    for (let time = 0; time < 3; time++) {
        await server.admin.command("SCRIPT", "FLUSH")
        await server.admin.command("CONFIG", "RESETSTAT")
        const lock = await mutex.lock({ shared: true })
        const { evalsha, eval: whole } = await server.admin.commandCounts()
        assert.deepEqual([ evalsha, whole ], [ 1, 1 ])
        await lock.release()
    }
})
