// What a cut, silent or lying network does to locks on Redis.
import assert from "node:assert/strict"
import { once } from "node:events"
import { connect, createServer } from "node:net"
import { test } from "node:test"
import { setTimeout } from "node:timers/promises"
import { LockManager } from "../../index.mjs"
import { over, split, testNetwork } from "../servers/network.mjs"
import { opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { redis } from "../support/servers.mjs"
import { settled } from "../support/settling.mjs"
import { LATE, assertInTime, hasCode, retryAfterStall } from "../support/stalls.mjs"
import { waitFor } from "../support/waiting.mjs"
import { NO_LANE } from "./topology.mjs"

watchLeaks()

testNetwork(redis, { ttl: 8 })

test("a grant that was published while the waiter was cut off reaches it", async (t) => {
    const { proxy, far, near } = await split(t, redis, { connect_timeout: 30 })
    const lock = await near.lock()
    const waiting = far.lock()
    await pending(near, 1)
    const { lost } = proxy.bytes
    proxy.dropReplies()
    await lock.release() // the server hands the lock to somebody who does not hear of it
    await waitFor(() => proxy.bytes.lost > lost, { what: "the grant to vanish" })
    await proxy.pass()
    const next = await waiting
    await next.release()
})

test("a waiter behind a dead network goes on waiting when it is back", async (t) => {
    const { server, proxy, far, near } = await split(t, redis, { ttl: 8, connect_timeout: 5 })
    const lock = await near.lock()
    const waiting = far.lock()
    await pending(near, 1)
    proxy.blackhole()
    await pending(near, 0) // its place ran out
    await proxy.pass()
    await pending(near, 1)
    await lock.release()
    await (await waiting).release()
    await over({ server, far, near })
})

test("connections that all go silent at once cost no hold, if new ones work: the next renewal has one", async (t) => {
    await retryAfterStall(t, async () => {
        const server = await redis(t)
        const proxy = await startProxy(server, t)
        const url = server.url("foo", { ttl: 3, connect_timeout: 1, ...NO_LANE }, proxy.port), far = await opened(t, url)
        await settled(server, url, far)
        const lock = await far.lock({ shared: true })
        proxy.forget()
        await setTimeout(2500)
        const age = 3000 - await server.admin.command("PTTL", "foo/lock.IPC-Mutex-rpm")
        assertInTime(age < 2000, `the last renewal was ${age} ms ago`)
        lock.signal.throwIfAborted()
    }, { explains: hasCode(LATE, "ERR_LOCK_LOST", "ERR_CONNECT") })
})

test("a connection that was given up is ended at the server, so that nothing on it arrives late", async (t) => {
    const server = await redis(t)
    const proxy = await startProxy(server, t)
    const far = await opened(t, server.url("foo", { ttl: 30, connect_timeout: 3 }, proxy.port))
    const ids = async () => (await server.admin.clients()).map(({ id }) => id)
    const [ before ] = await ids()
    const lock = await far.lock()
    proxy.blackhole()
    await assert.rejects(far.tryLock({ shared: true }).then(() => far.query()), { code: "ERR_CONNECT" })
    await proxy.pass({ keep: true }) // the proxy keeps its end of the old connection open
    await waitFor(async () => (await far.query()).held.length === 1)
    const now = await ids()
    assert.ok(!now.includes(before), `${before} has gone, now there are ${now}`)
    await lock.release()
})

test("a connection that has the number of an earlier one of this process, before the server was restarted, is not ended for that", async (t) => {
    const server = await redis(t)
    // Two clients in the eyes of the server, in one process.
    const mutexes = [ await opened(t, server.url("foo", { ttl: 60, grace: 0, ...NO_LANE })), await opened(t, server.url("foo", { ttl: 90, ...NO_LANE })) ]
    let back = 0
    for (const mutex of mutexes)
        mutex.on("reconnect", () => back++)
    for (let round = 1; round <= 4; round++) {
        await server.kill()
        await server.start()
        await waitFor(() => back === 2 * round, { what: "both to be connected again" })
        for (const mutex of mutexes)
            await (await mutex.lock({ shared: true })).release()
        assert.equal((await server.admin.commandCounts())["client|kill"] ?? 0, 0)
    }
})

test("a connection that ends in the middle of an answer is an outage, not a strange server", async (t) => {
    const server = await redis(t, { params: { ttl: 600, connect_timeout: 120 } })
    let tears = false
    const front = createServer((client) => {
        const onward = connect(server.port, server.host).on("error", () => client.destroy())
        onward.on("data", (bytes) => tears ? client.end("$9\r\nhalf") : client.write(bytes))
        client.on("error", () => {}).on("close", () => onward.destroy()).pipe(onward)
    }).listen(0, "127.0.0.1")
    t.after(() => front.close())
    await once(front, "listening")
    const locks = new LockManager(server.url("", {}, front.address().port))
    await locks.open()
    tears = true
    await assert.rejects(locks.query().finally(() => locks.close()), { code: "ERR_CONNECT" })
})
