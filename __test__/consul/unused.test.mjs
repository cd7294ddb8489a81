// Locks that are taken without a read, because the last one was unused.
import assert from "node:assert/strict"
import { test } from "node:test"
import { LockManager } from "../support/manager/world.mjs"
import { opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { consul } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { startFront } from "./front.mjs"

watchLeaks()

/** So long that nothing ends by itself. */
const params = { ttl: 600, connect_timeout: 120, readwait: 1 }

/** A manager with sessions of its own, which has found one lock unused. See `startFront` for the two functions. */
async function expectingUnused (t, server, change = () => {}, admit) {
    const locks = new LockManager(server.url("", {}, await startFront(t, server, change, admit)))
    t.after(() => locks.close())
    await locks.withLock("first", () => {})
    return locks
}

test("a new name takes one request, and so does a try of a busy lock after the first", async (t) => {
    const server = await consul(t, { params })
    const sent = []
    const locks = await expectingUnused(t, server, undefined, (body, url) => { sent.push(url + body) })
    const requests = async (name, options) => {
        sent.length = 0
        const lock = await locks.tryLock(name, options)
        // Neither the watch on a hold nor the deletion of an earlier key.
        const its = sent.filter((text) => text.includes(`/${name}/`) && !text.includes("/leader?") && !text.includes("\"delete\""))
        await lock?.release()
        return its.map((text) => text.startsWith("/v1/txn") ? "write" : "read").join(" ")
    }
    const other = await opened(t, server.url("busy"))
    await other.acquire()
    assert.equal(await requests("a"), "write")
    assert.equal(await requests("b", { shared: true }), "write")
    assert.equal(await requests("busy"), "write read")
    assert.equal(await requests("busy"), "read")
    assert.equal(await requests("c"), "read write")
    assert.equal(await requests("d"), "write")
    await Promise.all([ locks.close(), other.close() ])
})

for (const how of [ "tries", "waits", "waits and misses a reply", "waits behind another" ])
    test(`a writer that ${how} stays out until a reader has heard that its leader key was deleted`, async (t) => {
        const server = await consul(t, { params })
        let away = undefined, comeBack, cuts = 0
        const deaf = await opened(t, server.url("foo", {}, await startFront(t, server, () => away)))
        const locks = await expectingUnused(t, server, ({ url }) => !(url.startsWith("/v1/txn") && cuts-- > 0))
        const other = await opened(t, server.url("foo"))
        const reader = await deaf.lock({ shared: true })
        away = new Promise((resolve) => { comeBack = resolve })
        await server.admin.remove("IPC-Mutex-RPM/foo/leader")

        const sawLoss = () => reader.signal.aborted
        const writers = []
        try {
            if (how === "waits behind another") {
                writers.push(other.withLock(sawLoss))
                await pending(other, 1)
            }
            cuts = Number(how === "waits and misses a reply")
            if (how === "tries")
                assert.equal(await locks.tryLock("foo"), null)
            else
                writers.push(locks.withLock("foo", sawLoss))
            await Promise.race([ ...writers, waitFor(async () => (await other.query()).pending.length === writers.length) ])
        }
        finally {
            comeBack()
        }
        assert.deepEqual(await Promise.all(writers), writers.map(() => true))
        await Promise.all([ deaf, locks, other ].map((each) => each.close()))
    })

test("a try that finds a waiter behind a deleted leader key leaves the key deleted, so that the waiter gives the holder time", async (t) => {
    const server = await consul(t, { params })
    let away = undefined, comeBack
    const deaf = async () => opened(t, server.url("foo", {}, await startFront(t, server, () => away)))
    const [ holder, waiter, other ] = [ await deaf(), await deaf(), await opened(t, server.url("foo")) ]
    const locks = await expectingUnused(t, server)
    await holder.lock()
    const waiting = waiter.withLock(() => {})
    await pending(other, 1)
    away = new Promise((resolve) => { comeBack = resolve })
    await server.admin.remove("IPC-Mutex-RPM/foo/leader")
    const tried = await locks.tryLock("foo"), keys = await server.admin.keys()
    comeBack()
    await waiting
    await Promise.all([ holder, waiter, other, locks ].map((each) => each.close()))
    assert.deepEqual([ tried, keys.filter(({ key }) => key.endsWith("/foo/leader")) ], [ null, [] ])
})
