// Waiting on Consul.
import assert from "node:assert/strict"
import { test } from "node:test"
import { testWaiting } from "../servers/waiting.mjs"
import { freed, opened, pending, queueOf } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { consul, noLeftovers } from "../support/servers.mjs"
import { startFront } from "./front.mjs"

watchLeaks()

/** So long that a machine which stands still for seconds neither loses a hold nor gives an answer up. */
const params = { ttl: 14, connect_timeout: 30 }

testWaiting((t) => consul(t, { params }), { timeouts: 20 })

test("30 waiting processes get the lock in order, and a waiter far back hears nothing of the hand-overs before it", async (t) => {
    const server = await consul(t, { params })
    // Thirty processes share the processor time of one test, and none may lose its session.
    const url = server.url("foo", { ttl: 40, connect_timeout: 120 })
    let looks = 0
    const port = await startFront(t, server, (asked) => { looks += asked.url.includes("/foo/?") ? 1 : 0 })
    const mutex = await opened(t, url)
    const lock = await mutex.lock()
    const children = await queueOf(t, mutex, url, 30)
    const last = await opened(t, server.url("foo", { readwait: 600, ttl: 40, connect_timeout: 120 }, port))
    const waiting = last.lock()
    await pending(mutex, 31, { timeout: 120_000 })
    await lock.release()
    let token = lock.token
    for (const [ index, child ] of children.entries()) {
        const held = await child.message("held", { timeout: 60_000 })
        assert.ok(held.token > token)
        token = held.token
        // It looks at the queue after 2 s, 4 s more, and so on, but not for each of 20 hand-overs.
        if (index === 20)
            assert.ok(looks > 0 && looks < 15, `${looks} looks`)
        await freed(child)
    }
    const own = await waiting
    assert.ok(own.token > token)
    await own.release()
    for (const child of children)
        await child.send({ do: "close" })
    for (const child of children)
        await child.success()
    await last.close()
    await mutex.close()
    await noLeftovers(server, { timeout: 100_000 }) // a session whose end came too late for close() runs out by itself
})
