// Locks on Consul that are taken from whoever has them.
import assert from "node:assert/strict"
import { test } from "node:test"
import { testCutReleases, testSteal } from "../servers/steal.mjs"
import { ended, holder, opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { consul, noLeftovers } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { startFront } from "./front.mjs"

watchLeaks()

testSteal(consul, { left: { timeout: 60_000 } })
testCutReleases(consul)

test("a thief whose answer is lost has the lock, and one that gives up before it comes leaves nothing", async (t) => {
    const server = await consul(t, { params: { ttl: 60, connect_timeout: 30 } })
    let answered // decides about the answer to the next transaction that was carried out
    const port = await startFront(t, server, ({ url }, { status }) => {
        const decide = url.startsWith("/v1/txn") && status === 200 ? answered : undefined
        if (decide !== undefined)
            answered = undefined
        return decide?.()
    })
    const mutex = await opened(t, server.url("foo", {}, port))
    const near = await opened(t, server.url("foo"))
    for (const shared of [ false, true ]) {
        const robbed = await holder(t, server.url("foo"), { shared })
        const [ { token } ] = (await near.query()).held
        answered = () => false
        const thief = await mutex.lock({ steal: true })
        assert.equal(answered, undefined)
        assert.ok(thief.token > token)
        await robbed.message("aborted", { timeout: 60_000 })
        assert.deepEqual((await near.query()).held.map(({ pid, token }) => [ pid, token ]), [ [ process.pid, thief.token ] ])
        await thief.release()
        await ended(robbed)

        const other = await holder(t, server.url("foo"), { shared })
        const abort = new AbortController()
        answered = () => new Promise((resolve) => {
            abort.abort()
            setTimeout(resolve, 500)
        })
        await assert.rejects(mutex.lock({ steal: true, signal: abort.signal }), { name: "AbortError" })
        await (await near.lock()).release()
        await other.message("aborted", { timeout: 60_000 })
        await ended(other)
    }
    await mutex.close()
    await near.close()
    await noLeftovers(server)
})

test("a holder that joins the readers of another lock just after a theft still hears of it before its next renewal", async (t) => {
    const server = await consul(t)
    // Not the same process, as far as either knows: the parameters differ.
    const open = (id, ttl) => opened(t, server.url(id, { ttl, connect_timeout: 30 }))
    const [ victim, reader, thief, other ] = await Promise.all([ open("foo", 600), open("bar", 600), open("foo", 601), open("bar", 601) ])
    await other.lock({ shared: true })
    const { signal } = await victim.lock({ shared: true })
    await thief.lock({ steal: true })
    await reader.lock({ shared: true })
    await waitFor(() => signal.aborted, { timeout: 25_000, what: "the loss to be told" })
})

test("a holder whose look at its holds fails after a theft looks again before its next renewal", async (t) => {
    const server = await consul(t)
    let refusing = false, refused = 0
    const port = await startFront(t, server, () => {}, (body, url) => {
        // The watch begins anew.
        refusing &&= !(refused > 0 && /[?&]index=1(&|$)/.test(url))
        if (refusing && body.includes("foo") && ++refused)
            return { status: 500, body: "not now" }
    })
    const victim = await opened(t, server.url("foo", { ttl: 600, connect_timeout: 30 }, port))
    const thief = await opened(t, server.url("foo", { ttl: 601, connect_timeout: 30 }))
    const { signal } = await victim.lock({ shared: true })
    refusing = true
    await thief.lock({ steal: true })
    await waitFor(() => signal.aborted, { timeout: 25_000, what: "the loss to be told" })
    assert.ok(refused > 0)
})

test("a thief waits for a lock delay at the head of the queue, and robs no waiter", async (t) => {
    const server = await consul(t, { params: { connect_timeout: 30, lockdelay: 15 } })
    const [ dead, early, thief, late ] = await Promise.all([ 60, 61, 62, 63 ].map((ttl) => opened(t, server.url("foo", { ttl }))))
    await dead.lock()
    await server.admin.destroy((await server.admin.keys()).find(({ key }) => key.endsWith("/foo/leader")).session)
    const calls = [], order = []
    for (const [ name, mutex ] of Object.entries({ early, thief, late })) {
        calls.push(mutex.withLock({ steal: mutex === thief }, () => order.push(name)))
        await pending(early, calls.length)
    }
    await Promise.all(calls)
    assert.deepEqual(order, [ "thief", "early", "late" ])
})

test("a thief's call to a crashed process does not count as its sign of life", async (t) => {
    const server = await consul(t, { params: { connect_timeout: 30 } })
    const dead = await holder(t, server.url("foo", { ttl: 10 }))
    await dead.kill("SIGKILL")
    const sessions = await server.admin.sessions()
    const mutex = await opened(t, server.url("foo", { ttl: 60 }))
    const put = async (path, body) => (await fetch(`http://127.0.0.1:${server.port}/v1/${path}`, { method: "PUT", body })).text()
    let isIn = false, calls = 0
    const waiting = mutex.withLock(() => { isIn = true })
    let last = 0
    await waitFor(async () => {
        if (performance.now() - last > 2000) {
            last = performance.now()
            // Consul itself must not end them.
            await Promise.all(sessions.map(({ ID }) => put(`session/renew/${ID}`)))
            const ping = (await server.admin.keys()).find(({ key }) => key.endsWith("/alive"))
            if (ping !== undefined)
                await put(`kv/${ping.key}?acquire=${ping.session}`, `call ${++calls}`)
        }
        return isIn
    }, { timeout: 60_000, what: "the waiter to find the holder dead" })
    await waiting
    assert.ok(calls > 0)
})
