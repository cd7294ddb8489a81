// Waiting on etcd.
import assert from "node:assert/strict"
import { test } from "node:test"
import { LockManager } from "../../index.mjs"
import { testCrowd, testWaiting } from "../servers/waiting.mjs"
import { exchange } from "../support/clients/http.mjs"
import { contender, ended, freed, opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { etcd, noLeftovers } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { assertSooner } from "../support/fewest.mjs"
import { startFront } from "./front.mjs"

watchLeaks()

/** The messages of clients, those on streams of watches and of keep-alives included: all, or those of one method. */
async function messages (server, method = "") {
    const { body } = await exchange({ host: server.host, port: server.port }, "GET", "/metrics")
    const counts = [ ...body.matchAll(new RegExp(`^grpc_server_msg_received_total\\{.*${method}.*\\} (\\S+)$`, "gm")) ].map(([ , count ]) => Number(count))
    assert.ok(counts.length > 0)
    return counts.reduce((sum, count) => sum + count)
}

/** So long that a machine which stands still for seconds neither loses a hold nor gives an answer up. */
const params = { ttl: 20, connect_timeout: 30 }

testCrowd((t) => etcd(t, { params }), messages, 600)
testWaiting((t) => etcd(t, { params }))

test("a killed waiter is skipped", async (t) => {
    const server = await etcd(t, { params })
    const url = server.url("foo", { ttl: 8 })
    const mutex = await opened(t, url)
    const lock = await mutex.lock()
    const dead = await contender(t, url)
    await dead.send({ do: "lock" })
    await pending(mutex, 1)
    const alive = await contender(t, url)
    await alive.send({ do: "lock" })
    await pending(mutex, 2)
    await dead.kill("SIGKILL")
    await waitFor(async () => (await mutex.query()).pending.length === 1, { what: "the dead one's place to go with its lease", timeout: 30_000, backOff: true })
    assert.equal((await mutex.query()).pending[0].pid, alive.pid)
    assert.equal(alive.has("held"), false)
    await lock.release()
    const { token } = await alive.message("held")
    assert.ok(token > lock.token)
    await freed(alive)
    await ended(alive)
    await mutex.close()
    await noLeftovers(server, { timeout: 30_000 }) // a lease whose end came too late for close() runs out by itself
})

// Without a notification, the waiter would find out by its poll after 30 s.
test("a lock that was handed to a waiter killed a moment ago comes to the next one with the end of its lease", (t) => assertSooner(20_000, async () => {
    const server = await etcd(t, { params })
    const url = server.url("foo", { ttl: 5 })
    const mutex = await opened(t, url)
    const lock = await mutex.lock()
    const dead = await contender(t, url)
    await dead.send({ do: "lock" })
    await pending(mutex, 1)
    const alive = await contender(t, url)
    await alive.send({ do: "lock" })
    await pending(mutex, 2)
    await dead.kill("SIGKILL")
    const killed = performance.now()
    await lock.release()
    const { token } = await alive.message("held", { timeout: 60_000 })
    const duration = performance.now() - killed
    assert.ok(token > lock.token)
    await freed(alive)
    await ended(alive)
    await mutex.close()
    await noLeftovers(server, { timeout: 30_000 }) // a lease whose end came too late for close() runs out by itself
    return duration
}))

for (const [ lease, options ] of [ [ "its own", {} ], [ "the readers' common", { shared: true } ] ])
    test(`a process keeps ${lease} lease for the next request if the one that asked for it gives up`, async (t) => {
        const server = await etcd(t, { params })
        const proxy = await startProxy(server, t)
        const [ locks, neighbour ] = [ new LockManager(server.url("", {}, proxy.port)), new LockManager(server.url("")) ]
        await locks.query()
        if (options.shared)
            await Promise.all([ locks.lock("other"), neighbour.lock("foo", options) ])
        const grants = () => messages(server, "LeaseGrant")
        const before = await grants()
        proxy.delay(250)
        const stop = new AbortController()
        const first = Promise.allSettled([ locks.withLock("foo", { ...options, signal: stop.signal }, () => {}) ])
        await waitFor(async () => await grants() > before, { what: "the request for a lease" })
        stop.abort()
        await first
        await locks.lock("foo", options)
        proxy.delay(0)
        const granted = await grants() - before
        await neighbour.close()
        await locks.close()
        assert.equal(granted, 1)
        await noLeftovers(server)
    })

test("with a user, readers of different locks do not wait for each other's leases", async (t) => {
    const server = await etcd(t, { password: true, params })
    const asked = []
    let isSlow = false
    const port = await startFront(server, t, ({ method }) => isSlow && method === "LeaseGrant" ? new Promise((resolve) => asked.push(resolve)) : {})
    const [ locks, neighbour ] = [ new LockManager(server.url("", {}, port)), new LockManager(server.url("")) ]
    const readAll = (manager) => Promise.all(Array.from({ length: 40 }, (_, at) => manager.lock(`foo${at}`, { shared: true })))
    await Promise.all([ locks.lock("other"), readAll(neighbour) ])
    isSlow = true
    const reading = readAll(locks)
    await waitFor(() => asked.length >= 8, { what: "several requests for leases at once" })
    assert.ok(asked.length <= 16, `${asked.length} at once`)
    isSlow = false
    asked.forEach((pass) => pass())
    await reading
    await neighbour.close()
    await locks.close()
    await noLeftovers(server, { timeout: 30_000, connections: false }) // the front keeps its own
})
