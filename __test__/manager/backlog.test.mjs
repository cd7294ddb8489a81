// A backlog of calls, as after an outage, on the servers that a process asks only a few things at a time.
import assert from "node:assert/strict"
import { test } from "node:test"
import { LockManager, Mutex } from "../../index.mjs"
import { startFront } from "../consul/front.mjs"
import { opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { consul, etcd, postgres } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"

watchLeaks()

const COUNT = 1000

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

test("consul: a release does not wait for the reads of new calls", async (t) => {
    const server = await consul(t, { params: { ttl: 600, connect_timeout: 120 } })
    let reads = 0, readsBefore, letThrough
    const held = new Promise((resolve) => { letThrough = resolve })
    const port = await startFront(t, server, () => {}, (body, url) => {
        if (body.includes("/kept/") && body.includes("unlock"))
            readsBefore ??= reads
        return url.includes("/backlog") ? (reads++, held) : undefined
    })
    const manager = new LockManager(server.url("", {}, port))
    const lock = await manager.lock("kept")
    const calls = Array.from({ length: COUNT }, (_, at) => manager.withLock(`backlog${at}`, () => {}))
    await waitFor(() => reads > 0, { what: "the first read" })
    const released = lock.release()
    letThrough()
    await Promise.all([ released, ...calls ])
    await manager.close()
    assert.ok(readsBefore < COUNT / 2, `${readsBefore} reads came first`)
})
