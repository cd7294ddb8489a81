// Consul that refuses, answers strangely or has no connection left for a moment, and contenders that die while they wait.
import assert from "node:assert/strict"
import { connect } from "node:net"
import { setTimeout as sleep } from "node:timers/promises"
import { test } from "node:test"
import { contender, ended, freed, holder, opened, pending } from "../support/contenders.mjs"
import { exchange } from "../support/clients/http.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { consul, noLeftovers } from "../support/servers.mjs"
import { hasCode, retryAfterStall } from "../support/stalls.mjs"
import { waitFor } from "../support/waiting.mjs"
import { startFront } from "./front.mjs"

watchLeaks()

const params = { ttl: 20, connect_timeout: 30 }
/** What a balancer says instead of Consul, or in front of one that cannot serve. */
const PAGE = "<html><body>maintenance</body></html>", OBJECT = "{\"message\":\"no route\"}"

test("whatever comes in place of an answer while a lock is given back, it is given back, and who waits goes on waiting", async (t) => {
    const server = await consul(t, { params })
    let broken
    const instead = (url) => url.includes("index=") ? undefined : broken
    // With status 500, Consul has done what it was asked.
    const port = await startFront(t, server, ({ url }, reply) => Object.assign(reply, instead(url)), (_, url) => broken?.status === 500 || instead(url))
    async function round (mutex, other, { status, body, shared }) {
        const what = `${status}, ${shared ? "shared" : "exclusive"}`
        const lock = await mutex.lock({ shared })
        const next = other.lock()
        await pending(other, 1)
        broken = { status, body, headers: {} }
        await lock.release().catch(() => {})
        await sleep(500) // further tries fail too
        broken = undefined
        await (await next).release()
        assert.deepEqual(await other.query(), { held: [], pending: [] }, what)
        const first = await other.lock()
        const waiting = mutex.lock({ shared })
        await Promise.race([ pending(other, 1), waiting.then(() => assert.fail(`${what}: a second holder`)) ])
        broken = status === 403 ? undefined : { status, body, headers: {} } // rights that are gone are told
        await first.release()
        await sleep(500)
        broken = undefined
        await (await waiting).release()
    }
    for (const [ status, body ] of [ [ 200, PAGE ], [ 404, OBJECT ], [ 403, PAGE ], [ 500, OBJECT ], [ 503, PAGE ] ])
        for (const shared of [ false, true ])
            await retryAfterStall(t, async (stretch) => {
                const mutex = await opened(t, server.url("foo", { connect_timeout: 2 * stretch }, port))
                const other = await opened(t, server.url("foo"))
                try {
                    await round(mutex, other, { status, body, shared })
                }
                finally {
                    broken = undefined
                    await Promise.allSettled([ mutex.close(), other.close() ])
                }
            }, { explains: hasCode("ERR_CONNECT") })
    await noLeftovers(server, { timeout: 60_000 })
})

/** Consul does not refuse such a token to list keys, but shows it none. */
const NO_KEYS = "key_prefix \"other\" { policy = \"write\" } session_prefix \"\" { policy = \"write\" }"
const ALL_RIGHTS = "key_prefix \"\" { policy = \"write\" } session_prefix \"\" { policy = \"write\" }"

test("rights that are taken away while a lock is given back, or a waiter gives up: it is free as soon as they are back", async (t) => {
    const server = await consul(t, { password: true, params })
    const policy = (Rules) => server.admin.call("PUT", `/v1/acl/policy/${id}`, { Name: "locks", Rules })
    const { ID: id } = (await server.admin.call("GET", "/v1/acl/policies")).find(({ Name }) => Name === "locks")
    const mutex = await opened(t, server.url("foo", { connect_timeout: 10 }))
    const other = await opened(t, server.url("foo"))
    const before = await other.lock()
    const next = mutex.lock()
    await pending(other, 1)
    await before.release()
    const held = await next
    await policy(NO_KEYS)
    await assert.rejects(held.release(), { code: "ERR_AUTH" })
    await policy(ALL_RIGHTS)
    const lock = await other.lock()
    const controller = new AbortController()
    const waiting = mutex.lock({ signal: controller.signal })
    await pending(other, 1)
    await policy(NO_KEYS)
    controller.abort()
    await assert.rejects(waiting, { name: "AbortError" })
    await policy(ALL_RIGHTS)
    await lock.release()
    await (await other.lock()).release()
    await mutex.close()
})

test("who waits outlives a moment without rights, or without a token; a new request is told at once", async (t) => {
    const server = await consul(t, { password: true, params })
    const { admin } = server
    const { ID: policy } = (await admin.call("GET", "/v1/acl/policies")).find(({ Name }) => Name === "locks")
    const { AccessorID: token } = (await admin.call("GET", "/v1/acl/tokens")).find(({ Policies }) => Policies?.some(({ Name }) => Name === "locks"))
    const right = (Rules) => admin.call("PUT", `/v1/acl/policy/${policy}`, { Name: "locks", Rules })
    const changes = [
        { what: "policy", take: () => right(NO_KEYS), give: () => right(ALL_RIGHTS) },
        { what: "token", take: () => admin.call("DELETE", `/v1/acl/token/${token}`),
            give: () => admin.call("PUT", "/v1/acl/token", { AccessorID: token, SecretID: server.password, Policies: [ { Name: "locks" } ] }) }
    ]
    let refused = 0
    const port = await startFront(t, server, (asked, reply) => { refused += reply.status === 403 || reply.body.includes("Permission denied") ? 1 : 0 })
    for (const { what, take, give } of changes)
        for (const shared of [ false, true ]) {
            const mutex = await opened(t, server.url("foo"))
            const other = await opened(t, server.url("bar"))
            const waiter = await contender(t, server.url("foo", {}, port))
            const lock = await mutex.lock()
            await waiter.send({ do: "lock", shared })
            await pending(mutex, 1)
            refused = 0
            await take()
            await waitFor(() => refused > 2, { what: "the waiter to be refused again and again" })
            await assert.rejects(other.lock(), { code: "ERR_AUTH" }, what)
            await give()
            await lock.release()
            await waiter.message("held")
            await freed(waiter)
            await ended(waiter)
            await mutex.close()
            await other.close()
        }
    await noLeftovers(server, { timeout: 60_000 })
})

test("a leader key that is edited by hand is given back all the same", async (t) => {
    const server = await consul(t, { params })
    for (const shared of [ false, true ]) {
        const mutex = await opened(t, server.url("foo"))
        const other = await opened(t, server.url("foo", { connect_timeout: 29 }))
        const lock = await mutex.lock({ shared })
        const next = other.lock()
        await pending(other, 1)
        await server.admin.call("PUT", "/v1/kv/IPC-Mutex-RPM/foo/leader", "edited")
        await lock.release().catch((error) => assert.equal(error.code, "ERR_LOCK_LOST"))
        await (await next).release()
        await mutex.close()
        await other.close()
    }
    await noLeftovers(server)
})

test("a waiter whose session ends has a place in line again at once, whatever the lock delay", async (t) => {
    const server = await consul(t, { params: { ...params, lockdelay: 60 } })
    const mutex = await opened(t, server.url("foo"))
    const lock = await mutex.lock()
    const waiter = await contender(t, server.url("foo"))
    await waiter.send({ do: "lock" })
    await pending(mutex, 1)
    const place = async () => (await server.admin.keys()).find(({ key, session }) => key.includes("/queue/") && session !== undefined)
    const { session, modifyIndex } = await place()
    await server.admin.destroy(session)
    await waitFor(async () => (await place())?.modifyIndex > modifyIndex, { timeout: 40_000, what: "another place in line" })
    await lock.release()
    await waiter.message("held")
    await freed(waiter)
    await ended(waiter)
    await mutex.close()
})

test("a process that has lost one of its sessions does not keep the lock from the others", async (t) => {
    const server = await consul(t, { params: { ttl: 60, connect_timeout: 5 } })
    for (const shared of [ false, true ]) {
        const url = server.url(`half-${shared}`)
        const mutex = await opened(t, url)
        // Whoever has waited hands the lock on when it leaves.
        const first = await holder(t, url)
        const held = mutex.lock({ shared })
        await pending(mutex, 1)
        await freed(first)
        const lock = await held
        // It waits behind the exclusive lock, and reads beside the shared one.
        const child = await contender(t, url)
        await child.send({ do: "lock", shared })
        await (shared ? child.message("held") : pending(mutex, 1))
        await child.pause()
        const { value } = (await server.admin.keys()).find(({ value }) => value.includes(`"pid":${child.pid},`) && value.includes("\"owner\""))
        await server.admin.destroy(JSON.parse(value).session)
        await lock.release()
        await (await mutex.lock({ timeout: 5000 })).release()
        await child.kill("SIGKILL")
        await ended(first)
        await mutex.close()
    }
})

/** Connections that say nothing and take the room of others. */
async function hogs (t, server, count) {
    const sockets = Array.from({ length: count }, () => connect(server.port, "127.0.0.1").on("error", () => {}))
    t.after(() => sockets.forEach((socket) => socket.destroy()))
    await Promise.all(sockets.map((socket) => new Promise((resolve) => socket.once("connect", resolve).once("close", resolve))))
    return () => sockets.forEach((socket) => socket.destroy())
}

test("with no connection left, holds are renewed, waits go on, and all recovers", async (t) => {
    const server = await consul(t, { config: { limits: { http_max_conns_per_client: 6 } }, params })
    const mutex = await opened(t, server.url("foo"))
    const lock = await mutex.lock()
    const stop = await hogs(t, server, 6)
    const stranger = () => exchange({ host: "127.0.0.1", port: server.port }, "GET", "/v1/status/leader")
    await waitFor(() => stranger().then(({ status }) => status === 429, () => true), { what: "no room" })
    const start = performance.now()
    await waitFor(() => lock.signal.aborted || performance.now() - start > 1500 * params.ttl, { timeout: 60_000 })
    assert.equal(lock.signal.aborted, false)
    const late = await opened(t, server.url("bar", { connect_timeout: 1 })).catch((error) => error)
    assert.equal(late.code, "ERR_CONNECT")
    const waiting = mutex.lock()
    stop()
    await lock.release()
    await (await waiting).release()
    await (await (await opened(t, server.url("bar"))).lock()).release()
})

test("a hold lasts at an agent that lets only three requests a second pass", async (t) => {
    const server = await consul(t, { params: { ttl: 20, connect_timeout: 30 } })
    let [ isLimited, next ] = [ false, 0 ]
    const port = await startFront(t, server, ({ url }, reply) => {
        if (!isLimited || url.includes("index="))
            return
        const now = performance.now()
        if (now < next)
            Object.assign(reply, { status: 429, body: "" })
        else
            next = now + 333
    })
    const mutex = await opened(t, server.url("foo", {}, port))
    const lock = await mutex.lock()
    isLimited = true
    const start = performance.now()
    await waitFor(() => lock.signal.aborted || performance.now() - start > 30_000, { timeout: 60_000 })
    assert.equal(lock.signal.aborted, false)
    isLimited = false
    await lock.release()
})

test("nobody else is shut out by locks that are held, waited for and given up again and again", async (t) => {
    const server = await consul(t, { config: { limits: { http_max_conns_per_client: 24 } }, params })
    const mutex = await opened(t, server.url("foo"))
    const taken = await opened(t, server.url("bar"))
    const kept = await taken.lock()
    let isOver = false
    const holding = (async () => {
        for (let round = 0; round < 25; round++) {
            const lock = await mutex.lock()
            await sleep(1100) // long enough to be watched
            await lock.release()
        }
        isOver = true
    })()
    const waiting = (async () => {
        while (!isOver)
            await assert.rejects(taken.lock({ timeout: 50 }), { code: "ERR_TIMEOUT" })
    })()
    while (!isOver) {
        const { status } = await exchange({ host: "127.0.0.1", port: server.port }, "GET", "/v1/status/leader")
        assert.equal(status, 200)
        await sleep(100)
    }
    await Promise.all([ holding, waiting ])
    await kept.release()
})

test("when holder and first waiter die together, the next one gets the lock", async (t) => {
    const ttl = 10
    const server = await consul(t, { params: { ttl, connect_timeout: 30 } })
    const first = await holder(t, server.url("foo"))
    const mutex = await opened(t, server.url("foo"))
    const second = await contender(t, server.url("foo"))
    await second.send({ do: "lock" })
    await pending(mutex, 1)
    const third = await contender(t, server.url("foo"))
    await third.send({ do: "lock" })
    await pending(mutex, 2)
    await Promise.all([ first.kill("SIGKILL"), second.kill("SIGKILL") ])
    await third.message("held", { timeout: 120_000 })
    await third.send({ do: "release" })
    await third.message("released")
    await ended(third)
})
