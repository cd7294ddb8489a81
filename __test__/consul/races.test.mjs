// Orders of events that are rare by themselves, each brought about step by step.
import assert from "node:assert/strict"
import { test } from "node:test"
import { opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { consul, noLeftovers } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { startFront } from "./front.mjs"

watchLeaks()

/** So long that nothing ends by itself. */
const params = { ttl: 600, connect_timeout: 120, readwait: 1 }
const SHARED = { shared: true }

/** A mutex with sessions of its own, like that of another process. See `startFront` for the two functions. */
async function apart (t, server, change = () => {}, admit) {
    return opened(t, server.url("foo", {}, await startFront(t, server, change, admit)))
}

const find = async (server, part) => (await server.admin.keys()).find(({ key }) => key.includes(part))

/** A promise with a method that resolves it. */
function gate () {
    let open
    return Object.assign(new Promise((resolve) => { open = resolve }), { open })
}

test("readers of a process who leave at once hand on a leader key that they did not know was theirs", async (t) => {
    const server = await consul(t, { params })
    const [ first, leaving, staying ] = await Promise.all([ 1, 2, 3 ].map(() => apart(t, server)))
    const oldest = await first.lock(SHARED)
    const locks = [ await leaving.lock(SHARED), await leaving.lock(SHARED) ]
    const kept = await staying.lock(SHARED)
    await oldest.release()
    await Promise.all(locks.map((lock) => lock.release()))
    await leaving.close()
    assert.deepEqual((await first.query()).held.map(({ token }) => token), [ kept.token ])
    await kept.release()
    await Promise.all([ first.close(), staying.close() ])
    await noLeftovers(server)
})

test("a waiter that never heard of its shared hold does not end the session that others read under", async (t) => {
    const server = await consul(t, { params })
    let away = undefined
    const [ waiter, other ] = [ await apart(t, server, () => away), await apart(t, server) ]
    // A thief looks at the queue when it leaves, and hands the lock over.
    const before = await other.lock({ steal: true })
    const waiting = waiter.lock(SHARED)
    await pending(other, 1)
    const place = await find(server, "/queue/")
    away = gate()
    await before.release()
    const kept = await other.lock(SHARED)
    await server.admin.destroy(place.session)
    away.open()
    await waiting.then((lock) => lock.release()).catch((error) => assert.equal(error.code, "ERR_LOCK_LOST"))
    await waiter.close()
    assert.equal((await find(server, "/leader"))?.session, JSON.parse(place.value).session)
    await kept.release()
    await other.close()
})

test("a newcomer whose request to give way gets no answer still gives way", async (t) => {
    const server = await consul(t, { params })
    const [ hasRead, released, tried ] = [ gate(), gate(), gate() ]
    let cuts = 0, delay
    const newcomer = await apart(t, server, undefined, (body) => !(body.includes("\"unlock\"") && cuts-- > 0))
    const waiter = await apart(t, server, () => delay, async (body) => {
        if (body.includes("/queue/")) {
            delay = tried
            hasRead.open()
            await released
        }
    })
    const lock = await newcomer.lock()
    const waiting = waiter.lock()
    await hasRead
    await lock.release()
    released.open()
    await pending(newcomer, 1)
    cuts = 1
    assert.equal(await newcomer.tryLock().finally(tried.open), null)
    await (await waiting).release()
    await Promise.all([ newcomer.close(), waiter.close() ])
})

test("the query of a writer behind readers blocks again after one of them has left", async (t) => {
    const server = await consul(t, { params })
    let hasBlocked = false
    const readers = await apart(t, server)
    const writer = await apart(t, server, ({ url }, { status, headers, body }) => {
        if (url.includes("/readers/") && status === 200 && JSON.parse(body).length === 1)
            hasBlocked ||= Number(/index=(\d+)/.exec(url)[1]) >= Number(headers["x-consul-index"])
    })
    const locks = [ await readers.lock(SHARED), await readers.lock(SHARED) ]
    const waiting = writer.lock()
    await pending(readers, 1)
    await locks[0].release()
    await waitFor(() => hasBlocked, { timeout: 60_000, what: "a query that ends without a change" })
    await locks[1].release()
    await (await waiting).release()
    await Promise.all([ readers.close(), writer.close() ])
})

test("a try whose hold is stolen before it hears of it leaves no key behind", async (t) => {
    const server = await consul(t, { params })
    let stolen
    const thief = await apart(t, server)
    const mutex = await apart(t, server, async (asked, { body }) => {
        if (stolen !== undefined || !body.includes("/foo/leader"))
            return true
        stolen = await thief.lock({ steal: true })
        return false
    })
    assert.equal(await mutex.tryLock(), null)
    assert.equal(await find(server, "/stolen/"), undefined)
    await stolen.release()
    await Promise.all([ mutex.close(), thief.close() ])
})

test("a writer waits for a reader who has not heard that the session of its leader key has ended", async (t) => {
    const server = await consul(t, { params: { ...params, lockdelay: 0 } })
    let away = undefined
    const [ first, deaf, writer ] = [ await apart(t, server), await apart(t, server, () => away), await apart(t, server) ]
    const [ oldest, kept ] = [ await first.lock(SHARED), await deaf.lock(SHARED) ]
    away = gate()
    await server.admin.destroy((await find(server, "/leader")).session)
    await waitFor(() => oldest.signal.aborted, { timeout: 60_000, what: "the first reader to hear of it" })
    const writing = writer.withLock(() => kept.signal.aborted)
    await Promise.race([ writing, pending(first, 1) ])
    away.open()
    assert.equal(await writing, true)
    await Promise.all([ first, deaf, writer ].map((mutex) => mutex.close()))
    await noLeftovers(server)
})

test("a holder that is cut off has given up before anybody gets the lock, although its sessions end early", { concurrency: true }, async (t) => {
    // As when its agent's node leaves the catalog. Behind a balancer, each session may be of another node.
    const endings = { all: () => true, "only the first": ({ Behavior }) => Behavior === "delete" }
    await Promise.all(Object.entries(endings).map(([ name, ends ]) => t.test(name, async (t) => {
        const server = await consul(t, { params: { ...params, ttl: 10 } })
        let away = undefined
        const holder = await apart(t, server, () => away, () => away)
        const kept = await holder.lock()
        away = gate()
        for (const { ID } of (await server.admin.sessions()).filter(ends))
            await server.admin.destroy(ID)
        const next = await apart(t, server)
        const isOver = await next.withLock(() => kept.signal.aborted).finally(away.open)
        assert.equal(isOver, true)
        await Promise.all([ holder.close(), next.close() ])
    })))
})

test("a reader that looks once more after it has left does not unlock a stranger's hold", async (t) => {
    const server = await consul(t, { params })
    const key = "IPC-Mutex-RPM/foo/leader"
    const stranger = (await server.admin.call("PUT", "/v1/session/create", { Name: "stranger" })).ID
    const first = await apart(t, server)
    let step = "holds"
    const reader = await apart(t, server, undefined, async (body, url) => {
        if (step === "leaves" && body.includes("\"delete\"")) {
            // The other reader goes in the same moment, so this one is to close behind both.
            step = "looks"
            await server.admin.remove((await server.admin.keys()).find((each) => each.modifyIndex === Number(oldest.token) && each.key !== key).key)
        }
        else if (step === "looks" && url.includes("/foo/?")) {
            step = "over"
            await server.admin.remove(key)
            await server.admin.call("PUT", `/v1/kv/${key}?acquire=${stranger}`, "leader")
        }
    })
    const oldest = await first.lock(SHARED)
    const lock = await reader.lock(SHARED)
    step = "leaves"
    await lock.release()
    assert.deepEqual([ step, (await find(server, "/leader")).session ], [ "over", stranger ])
    await Promise.all([ first.close(), reader.close() ])
})

test("closing leaves no session although each request to end one is cut once", async (t) => {
    const server = await consul(t, { params })
    const cut = new Set()
    const mutex = await apart(t, server, undefined, (body, url) => !url.includes("/session/destroy/") || cut.has(url) || !cut.add(url))
    await (await mutex.lock(SHARED)).release()
    await mutex.close()
    assert.equal(cut.size, 3)
    await noLeftovers(server)
})

/** A mutex before each of whose transactions `meanwhile` happens. */
const outrun = (t, server, meanwhile) => apart(t, server, undefined, (_, url) => url.startsWith("/v1/txn") ? meanwhile() : undefined)

test("a thief gets a lock that other readers enter faster than it can ask", async (t) => {
    const server = await consul(t, { params })
    const [ hanging, quick ] = [ await apart(t, server), await apart(t, server) ]
    const robbed = await hanging.lock(SHARED)
    let turns = 0
    const thief = await outrun(t, server, async () => {
        if (++turns < 30)
            await (await quick.tryLock(SHARED))?.release()
    })
    const lock = await thief.lock({ steal: true })
    assert.ok(turns < 10, `${turns} transactions`)
    turns = Infinity
    assert.deepEqual((await quick.query()).pending, [])
    await assert.rejects(robbed.release(), { code: "ERR_LOCK_LOST" })
    await lock.release()
    await Promise.all([ hanging, quick, thief ].map((mutex) => mutex.close()))
    await noLeftovers(server)
})

test("a thief that had to take a place in line leaves the lock to the first waiter", async (t) => {
    const server = await consul(t, { params })
    const [ first, second, last ] = await Promise.all([ 1, 2, 3 ].map(() => apart(t, server)))
    const change = () => first.lock({ steal: true })
    await change()
    const ahead = second.lock()
    await pending(first, 1)
    let steps = [], behind
    const thief = await outrun(t, server, () => steps.shift()?.())
    // Two thefts are refused, it takes its place, and the third is refused too: so it sees somebody behind it.
    steps = [ change, change, () => {}, async () => {
        behind = last.lock()
        await pending(first, 3)
        await change()
    } ]
    await (await thief.lock({ steal: true })).release()
    assert.equal(await Promise.race([ ahead.then(() => "ahead"), behind.then(() => "behind") ]), "ahead")
    await (await ahead).release()
    await (await behind).release()
    await Promise.allSettled([ first, second, last, thief ].map((mutex) => mutex.close()))
})

for (const overlap of [ false, true ])
    test(`the first reader leaves although others ${overlap ? "relieve each other" : "come and go"} faster than it can ask`, async (t) => {
        const server = await consul(t, { params })
        const quick = await apart(t, server)
        let turns = -Infinity, kept
        const far = await outrun(t, server, async () => {
            if (++turns < 0 || turns >= 30)
                return
            const lock = await quick.lock(SHARED)
            await (overlap ? kept : lock)?.release()
            kept = lock
        })
        const lock = await far.lock(SHARED)
        turns = 0
        await lock.release()
        assert.ok(turns < 10, `${turns} transactions`)
        turns = -Infinity
        await far.close()
        if (overlap)
            assert.deepEqual((await quick.query()).held.map(({ token }) => token), [ kept.token ])
        await kept.release()
        await (await quick.tryLock()).release()
        await quick.close()
    })

test("a reader gets a lock that other readers take and free faster than it can ask", async (t) => {
    const server = await consul(t, { params })
    const quick = await apart(t, server)
    let turns = -Infinity
    const far = await outrun(t, server, async () => {
        if (++turns > 0 && turns < 30)
            await (await quick.tryLock(SHARED))?.release()
    })
    turns = 0
    const lock = await far.lock(SHARED)
    assert.ok(turns < 10, `${turns} transactions`)
    turns = -Infinity
    await lock.release()
    await Promise.all([ quick.close(), far.close() ])
    await noLeftovers(server)
})

test("a thief that asks again when it has a place in line does not keep that", async (t) => {
    const server = await consul(t, { params })
    let steps = [], own
    const mutex = await apart(t, server, undefined, async (body) => {
        if (!body.includes("/foo/"))
            return
        // What a step sends passes.
        const [ step, ...rest ] = steps.splice(0)
        const admitted = await step?.()
        steps.push(...rest)
        return admitted
    })
    // The release leaves the lock in the process's memory, and the theft after the place is cut.
    steps = [ async () => { own = await mutex.lock() }, () => own.release(), () => {}, () => false ]
    const lock = await mutex.lock({ steal: true })
    assert.deepEqual([ steps, (await mutex.query()).pending ], [ [], [] ])
    await lock.release()
    await mutex.close()
    await noLeftovers(server)
})

test("a release ends although each first waiter gives up before the lock can be handed to it", async (t) => {
    const server = await consul(t, { params })
    const quick = await apart(t, server)
    let turns = -Infinity, abort, waiting
    const relieve = async () => {
        abort?.abort()
        await waiting?.catch(() => {})
        abort = new AbortController()
        waiting = quick.lock({ signal: abort.signal })
        await waitFor(() => find(server, "/queue/"), { timeout: 60_000, what: "the next waiter" })
    }
    const far = await outrun(t, server, () => ++turns > 0 && turns < 30 ? relieve() : undefined)
    const lock = await far.lock({ steal: true })
    await relieve()
    turns = 0
    await lock.release()
    assert.ok(turns < 10, `${turns} transactions`)
    turns = -Infinity
    await (await waiting).release()
    await Promise.all([ quick.close(), far.close() ])
    await noLeftovers(server)
})

test("during a lock delay, only the first of the waiting readers asks again and again", async (t) => {
    const server = await consul(t, { params: { ...params, lockdelay: 60 } })
    const asked = []
    const writer = await apart(t, server)
    const readers = await apart(t, server, undefined, (body) => { asked.push(...body.match(/\/readers\/[\w-]+/) ?? []) })
    await writer.lock()
    const abort = new AbortController()
    const waiting = Promise.allSettled([ 1, 2, 3, 4 ].map(() => readers.lock({ shared: true, signal: abort.signal })))
    await pending(readers, 4)
    await server.admin.destroy((await find(server, "/leader")).session)
    await waitFor(() => asked.length > 8 && new Set(asked.slice(-4)).size === 1, { timeout: 50_000, what: "one reader to ask alone" })
    abort.abort()
    await waiting
    await Promise.allSettled([ writer.close(), readers.close() ])
})
