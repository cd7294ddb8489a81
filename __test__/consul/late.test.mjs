// Answers that are out of date when they arrive.
import assert from "node:assert/strict"
import { test } from "node:test"
import { opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { consul } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { startFront } from "./front.mjs"

watchLeaks()

const SHARED = { shared: true }

for (const shared of [ false, true ])
    test(`a ${shared ? "reader" : "writer"} does not believe in a grant of which it hears after its sessions have ended`, async (t) => {
        const server = await consul(t, { params: { ttl: 600, connect_timeout: 30, readwait: 1, lockdelay: 0 } })
        let isArmed = false, deliver
        const port = await startFront(t, server, async ({ url }, { body }) => {
            if (!isArmed || !String(body).includes(shared ? "/foo/readers/" : "/foo/leader") || shared && !url.startsWith("/v1/txn"))
                return
            // After a cut wait, the writer reads the lock.
            if (url.includes("&index="))
                return false
            if (!String(body).includes("/queue/"))
                await new Promise((resolve) => { [ isArmed, deliver ] = [ false, resolve ] })
        })
        const slow = await opened(t, server.url("foo", {}, port))
        const [ own ] = await server.admin.keys()
        const other = await opened(t, server.url("foo"))
        // A thief reads the queue when it leaves, and so hands the lock over.
        const first = await other.lock(shared ? SHARED : { steal: true })
        // It need not renew the other reader's session again.
        if (shared)
            await (await slow.lock(SHARED)).release()
        isArmed = shared
        const waiting = slow.lock({ shared })
        if (!shared) {
            await pending(other, 1)
            isArmed = true
            await first.release()
        }
        await waitFor(() => deliver, { what: "the grant" })
        await server.admin.destroy(JSON.parse(own.value).leads)
        await waitFor(async () => !(await server.admin.keys()).some(({ key }) => key === own.key), { what: "the process to notice" })
        if (shared)
            await first.release()
        const next = await other.lock()
        deliver()
        await Promise.race([ pending(other, 1), waiting.then(() => assert.fail("two believe that they hold the lock")) ])
        await next.release()
        await (await waiting).release()
        await Promise.allSettled([ slow.close(), other.close() ])
    })

test("a reader whose sessions end while it proves its grant gets the lock under the next ones", async (t) => {
    const server = await consul(t, { params: { ttl: 600, connect_timeout: 30 } })
    let meanwhile
    const port = await startFront(t, server, () => {}, (_, url) => url.startsWith("/v1/session/renew") ? meanwhile?.() : undefined)
    const slow = await opened(t, server.url("foo", {}, port))
    const sessions = await server.admin.sessions()
    const other = await opened(t, server.url("foo"))
    await other.lock(SHARED)
    meanwhile = async () => {
        meanwhile = undefined
        await Promise.all(sessions.map(({ ID }) => server.admin.destroy(ID)))
    }
    await (await slow.lock(SHARED)).release()
    assert.equal(meanwhile, undefined)
    await Promise.all([ slow.close(), other.close() ])
})

test("a reader keeps its hold although the leader key has another session each time that it looks", async (t) => {
    const server = await consul(t, { params: { connect_timeout: 30 } })
    const TTL = 20
    const others = []
    let kept, isMoving = false, moved
    const move = async () => {
        // The same process each time would have a session that the reader knows.
        others.push(await opened(t, server.url("foo", { ttl: 600 + others.length })))
        const lock = await others.at(-1).lock(SHARED)
        await kept?.release()
        kept = lock
    }
    const port = await startFront(t, server, () => {}, (body) => isMoving && body.includes("/foo/readers/") ? moved = moved.then(move) : undefined)
    const far = await opened(t, server.url("foo", { ttl: TTL }, port))
    const lock = await far.lock(SHARED)
    const start = performance.now();
    [ isMoving, moved ] = [ true, Promise.resolve() ]
    await waitFor(() => lock.signal.aborted || performance.now() - start > 1200 * TTL, { timeout: 3000 * TTL })
    isMoving = false
    await moved
    const { reason } = lock.signal
    await Promise.allSettled([ far, ...others ].map((mutex) => mutex.close()))
    assert.ifError(reason)
    assert.ok(others.length > 1)
})

for (const shared of [ false, true ])
    test(`a ${shared ? "reader" : "writer"} leaves no place behind that a balancer has asked for a second time after the hand-over`, async (t) => {
        const server = await consul(t, { params: { ttl: 600, connect_timeout: 30 } })
        const other = await opened(t, server.url("foo"))
        // A thief reads the queue when it leaves, and so hands the lock over.
        const first = await other.lock({ steal: true })
        let isArmed = true
        const port = await startFront(t, server, () => {}, async (body, url) => {
            if (!isArmed || !/"Key":"[^"]*\/queue\/[^"]/.test(body))
                return
            isArmed = false
            await (await fetch(`http://127.0.0.1:${server.port}${url}`, { method: "PUT", body, headers: { connection: "close" } })).text()
            await first.release()
        })
        const mutex = await opened(t, server.url("foo", {}, port))
        await mutex.withLock({ shared }, () => {})
        assert.equal(isArmed, false)
        assert.deepEqual(await other.query(), { held: [], pending: [] })
    })
