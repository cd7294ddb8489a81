// An API server that answers 429.
import { test } from "node:test"
import assert from "node:assert/strict"
import { setTimeout as sleep } from "node:timers/promises"
import { deferred } from "../manager/world.mjs"
import { waitFor } from "../support/waiting.mjs"
import { namespaceOf } from "./world.mjs"

const refuse = (response) => response.writeHead(429, { "retry-after": "1" }).end("Too many requests")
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

/** Leaves the client one slot. Resolves with the refused call, whose repetition keeps that slot until `gate` resolves. */
async function occupyOnlySlot ({ front, locks }, gate) {
    const repeated = deferred()
    let count = 0
    front.intercept = (request, response) => {
        if (!isNewLock(request))
            return
        if (++count === 1)
            return refuse(response)
        repeated.resolve()
        return gate
    }
    const call = locks.lock("refused")
    await repeated.promise
    return { call }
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
    test("a server with three seats serves a burst, and refuses fewer requests than it serves", async (t) => {
        const { front, locks } = await (await namespaceOf(t, server)).relayed(), counts = limitSeats(front, 3, 20)
        assert.ok((await tryMany(locks, 100)).every(Boolean))
        assert.ok(counts.refused < 100, `${counts.refused} refusals`)
    })

    test("requests are parallel before a 429, and again after a few answers", async (t) => {
        const client = await (await namespaceOf(t, server)).relayed()
        await expectParallel(client, "before")
        await (await occupyOnlySlot(client)).call
        await expectParallel(client, "after")
    })

    test("a call waits for a slot, but a renewal does not", async (t) => {
        const client = await (await namespaceOf(t, server)).relayed({ ttl: 18 }), { front, locks } = client, gate = deferred()
        await locks.lock("held")
        const { call } = await occupyOnlySlot(client, gate.promise)
        front.requests.length = 0
        const queued = locks.lock("queued")
        await waitFor(() => front.requests.some((request) => isBeat(request) && request.status < 300), { timeout: 60_000, what: "a renewal" })
        const sent = front.requests.filter(isNewLock).length
        gate.resolve()
        await Promise.all([ call, queued ])
        assert.equal(sent, 0)
    })

    test("calls wait for their slots beyond connect_timeout while the server answers", async (t) => {
        const { front, locks } = await (await namespaceOf(t, server)).relayed({ connect_timeout: 10 })
        limitSeats(front, 2, 400)
        assert.ok((await tryMany(locks, 50)).every(Boolean))
    })
}
