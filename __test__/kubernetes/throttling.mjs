// An API server that answers 429.
import { test } from "node:test"
import assert from "node:assert/strict"
import { setTimeout as sleep } from "node:timers/promises"
import { deferred } from "../support/manager/world.mjs"
import { atEnd } from "../support/ending.mjs"
import { waitFor } from "../support/waiting.mjs"
import { namespaceOf } from "./world.mjs"

const refuse = (response, seconds = 1) => response.writeHead(429, { "retry-after": seconds }).end("Too many requests")
const isBeat = ({ body }) => body.includes("ipc-mutex-beat-")
const isNewLock = (request) => request.verb === "create" && !isBeat(request)
const tryMany = (locks, length, prefix = "job") => Promise.all(Array.from({ length }, (_, at) => locks.tryLock(`${prefix} ${at}`)))

/** Refuses new locks beyond `seats` in flight. Each of the others keeps its seat for `latency` ms. */
function limitSeats (front, seats, latency) {
    const counts = { inFlight: 0, peak: 0, refused: 0 }
    front.intercept = async (request, response) => {
        if (!isNewLock(request))
            return
        if (counts.inFlight === seats) {
            counts.refused++
            return refuse(response)
        }
        counts.peak = Math.max(counts.peak, ++counts.inFlight)
        await sleep(latency)
        counts.inFlight--
    }
    return counts
}

/** On a slow machine, a burst may trickle in, so there are several. */
async function expectParallel ({ front, locks }, prefix) {
    for (const latency of [ 100, 400, 1600, 6400 ]) {
        const counts = limitSeats(front, Infinity, latency)
        await tryMany(locks, 24, `${prefix} ${latency}`)
        if (counts.peak >= 8)
            return
    }
    assert.fail("fewer than eight requests were in flight")
}

export function throttling (server) {
    test("a server with three seats serves a burst, and is spared most refusals", async (t) => {
        const { front, locks } = await (await namespaceOf(t, server)).relayed(), counts = limitSeats(front, 3, 20)
        assert.ok((await tryMany(locks, 400)).every(Boolean))
        // The window shrinks only if most requests are refused, so a slow machine gets about one refusal a lock. Without a window, there are over 1,000.
        assert.ok(counts.refused < 700, `${counts.refused} refusals`)
    })

    test("requests are parallel before an overload, and again after it", async (t) => {
        const client = await (await namespaceOf(t, server)).relayed()
        await expectParallel(client, "before")
        limitSeats(client.front, 2, 20)
        await tryMany(client.locks, 60)
        await expectParallel(client, "after")
    })

    test("only the refused requests wait for Retry-After", async (t) => {
        const { front, locks } = await (await namespaceOf(t, server)).relayed({ connect_timeout: 120 }), waiting = []
        const isRefused = (request) => isNewLock(request) && request.body.includes("refused")
        front.intercept = (request, response) => isRefused(request) && refuse(response, 15)
        // Each round has an exchange of its own, and there are more rounds than concurrent exchanges.
        for (let round = 0; round < 3; round++) {
            waiting.push(locks.tryLock(`refused ${round}`))
            await (await locks.tryLock(`free ${round}`)).release()
        }
        front.intercept = () => {}
        assert.ok((await Promise.all(waiting)).every(Boolean))
    })

    test("a refused request is repeated ahead of the calls that came after it", async (t) => {
        const { front, locks } = await (await namespaceOf(t, server)).relayed({ ttl: 30 }), gate = deferred(), order = []
        atEnd(t, () => gate.resolve())
        await locks.lock("held")
        front.intercept = (request, response) => isNewLock(request) && (order.push(request.body.includes("refused")) === 1 ? refuse(response) : gate.promise)
        const refused = locks.tryLock("refused")
        await waitFor(() => order.length > 0)
        const later = tryMany(locks, 400)
        // The time between two renewals is longer than the pause.
        front.requests.length = 0
        await waitFor(() => front.requests.filter(isBeat).length >= 2, { timeout: 60_000, what: "two renewals" })
        gate.resolve()
        await Promise.all([ refused, later ])
        // Two exchanges of 64 were under way, and two more include the repetition.
        assert.ok(order.lastIndexOf(true) < 320, `repeated as request ${order.lastIndexOf(true)}`)
    })

    test("a Retry-After beyond connect_timeout fails no call", async (t) => {
        const { front, locks } = await (await namespaceOf(t, server)).relayed({ connect_timeout: 30 })
        let count = 0
        front.intercept = (request, response) => isNewLock(request) && ++count === 1 && refuse(response, 32)
        assert.ok((await tryMany(locks, 10)).every(Boolean))
        assert.equal(count, 11)
    })

    test("a request that repeats before its Retry-After keeps its slot meanwhile", async (t) => {
        // The pause is a quarter of connect_timeout, which is several renewals.
        const { front, locks } = await (await namespaceOf(t, server)).relayed({ connect_timeout: 59, ttl: 12 })
        await locks.lock("held")
        front.requests.length = 0
        front.intercept = (request, response) => isNewLock(request) && refuse(response, 60)
        const calls = tryMany(locks, 300), sent = () => front.requests.filter(isNewLock).length
        await waitFor(() => sent() >= 16)
        const beats = front.requests.filter(isBeat).length
        await waitFor(() => front.requests.filter(isBeat).length >= beats + 2, { timeout: 60_000, what: "two renewals" })
        const refused = sent()
        front.intercept = () => {}
        assert.ok((await calls).every(Boolean))
        assert.ok(refused <= 150, `${refused} refused requests`)
    })

    test("a try rejects if the server refuses everything", async (t) => {
        const { front, locks } = await (await namespaceOf(t, server)).relayed({ connect_timeout: 3 })
        await waitFor(() => locks.lock("first"))
        front.intercept = (_, response) => refuse(response)
        await assert.rejects(locks.tryLock("job"), { code: "ERR_CONNECT" })
        front.intercept = () => {}
    })

    test("after a single refusal, up to 32 requests are in flight, and a renewal does not wait behind them", async (t) => {
        const { front, locks } = await (await namespaceOf(t, server)).relayed({ ttl: 60 }), gate = deferred()
        atEnd(t, () => gate.resolve())
        let count = 0
        front.intercept = (request, response) => isNewLock(request) && (++count === 1 ? refuse(response) : count > 2 && gate.promise)
        await locks.lock("held")
        front.requests.length = 0
        const calls = tryMany(locks, 130)
        await waitFor(() => count > 2)
        await waitFor(() => front.requests.some((request) => isBeat(request) && request.status < 300), { timeout: 60_000, what: "a renewal" })
        const sent = front.requests.filter(isNewLock).length
        gate.resolve()
        assert.ok((await calls).every(Boolean))
        assert.ok(sent >= 2 && sent <= 32, `${sent} in flight`)
    })

    test("work that keeps the only seat full leaves it to a refused renewal", async (t) => {
        const { front, locks } = await (await namespaceOf(t, server)).relayed({ ttl: 30 }), held = await locks.lock("held")
        let seated = 0, renewals = 0
        front.intercept = (request, response) => {
            if (isNewLock(request)) {
                seated++
                sleep(250).then(() => seated--)
            }
            else if (isBeat(request) && seated > 0)
                return refuse(response)
            else if (isBeat(request))
                renewals++
        }
        for (let job = 0; renewals === 0 && !held.signal.aborted; job++)
            await locks.withLock(`job ${job}`, () => {})
        front.intercept = () => {}
        assert.equal(held.signal.aborted, false)
    })

    test("calls wait for their slots beyond connect_timeout while the server answers", async (t) => {
        const { front, locks } = await (await namespaceOf(t, server)).relayed({ connect_timeout: 10 })
        limitSeats(front, 2, 400)
        assert.ok((await tryMany(locks, 50)).every(Boolean))
    })
}
