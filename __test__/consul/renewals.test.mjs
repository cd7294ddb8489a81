// Renewals on a distant Consul, while other locks of the process come and go.
import assert from "node:assert/strict"
import { test } from "node:test"
import { setTimeout as sleep } from "node:timers/promises"
import { LockManager } from "../../index.mjs"
import { opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { consul } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { startFront } from "./front.mjs"

watchLeaks()

const TTL = 20
const params = { ttl: TTL, connect_timeout: 30 }

test("locks that are granted while 1000 others are being renewed are held as long as those", async (t) => {
    const server = await consul(t, { params })
    const proxy = await startProxy(server, t)
    const manager = new LockManager(server.url("", {}, proxy.port))
    t.after(() => manager.close())
    const locks = await Promise.all(Array.from({ length: 1000 }, (_, at) => manager.lock(`early${at}`, { shared: true })))
    proxy.delay(300)
    const start = performance.now()
    const lost = () => locks.filter(({ signal }) => signal.aborted).length
    const comeOneByOne = async (name) => {
        for (let at = 0; lost() === 0 && performance.now() - start < 1500 * TTL; at++)
            locks.push(await manager.lock(`${name}${at}`))
    }
    await Promise.all([ "a", "b", "c", "d", "e", "f" ].map(comeOneByOne))
    assert.equal(lost(), 0)
    await proxy.pass({ keep: true })
    await manager.close()
})

test("a hold lasts while others are released, more than one in each round trip", async (t) => {
    const server = await consul(t, { params })
    const proxy = await startProxy(server, t)
    const manager = new LockManager(server.url("", {}, proxy.port))
    t.after(() => manager.close())
    const [ kept, ...others ] = await Promise.all(Array.from({ length: 64 }, (_, at) => manager.lock(`job${at}`)))
    proxy.delay(250)
    const releases = []
    for (const lock of others) {
        releases.push(lock.release().catch((error) => error))
        await sleep(350) // the pace itself is what is tested
    }
    assert.equal(kept.signal.aborted, false)
    assert.deepEqual((await Promise.all(releases)).filter(Boolean), [])
    await manager.close()
})

test("a hold lasts although one step of each renewal is slow, and no new connection can be made", async (t) => {
    const server = await consul(t, { params })
    let isSlow = false
    const proxy = await startProxy(await startFront(t, server, ({ url }) => isSlow && url.startsWith("/v1/txn") ? sleep(150 * TTL) : undefined), t)
    const manager = new LockManager(server.url("", {}, proxy.port))
    t.after(() => manager.close())
    const lock = await manager.lock("foo")
    await proxy.refuse()
    isSlow = true
    await sleep(1200 * TTL) // the time itself is what is tested
    assert.equal(lock.signal.aborted, false)
    isSlow = false
    await proxy.pass()
    await manager.close()
})

test("an agent that says it has no leader has not shown that a lock is taken", async (t) => {
    const server = await consul(t, { params: { ttl: 600, connect_timeout: 60 } })
    let hasLeader = true
    const port = await startFront(t, server, ({ url }, reply) => {
        if (!hasLeader && url.startsWith("/v1/status/leader"))
            reply.body = "\"\""
    }, (_, url) => hasLeader || url.startsWith("/v1/status/leader") ? undefined : { status: 500, body: "No cluster leader" })
    const [ holder, mutex ] = [ await opened(t, server.url("foo")), await opened(t, server.url("foo", {}, port)) ]
    const lock = await holder.lock(), waiting = mutex.lock()
    await pending(holder, 1)
    hasLeader = false
    const isRefused = () => mutex.tryLock().then(() => false, ({ code }) => code === "ERR_CONNECT")
    // The second comes just after the agent has answered the probe of the first.
    await waitFor(async () => await isRefused() && await isRefused(), { timeout: 60_000, what: "two tries that reject" })
    hasLeader = true
    await lock.release()
    await (await waiting).release()
})

test("the session of other readers is renewed for the next, if the reader that joined them gives up first", async (t) => {
    const server = await consul(t, { params: { ttl: 600, connect_timeout: 60 } })
    const renewed = new Set(), stop = new AbortController()
    const port = await startFront(t, server, () => {}, async (_, url) => {
        if (!url.startsWith("/v1/session/renew/"))
            return
        renewed.add(url)
        stop.abort()
        await first
    })
    const [ reader, mutex ] = [ await opened(t, server.url("foo")), await opened(t, server.url("foo", {}, port)) ]
    await reader.lock({ shared: true })
    const first = assert.rejects(mutex.lock({ shared: true, signal: stop.signal }), { name: "AbortError" })
    await first
    await waitFor(() => renewed.size === 4, { what: "its own three sessions and that of the readers" })
    await mutex.close()
    await reader.close()
})
