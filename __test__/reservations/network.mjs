// Reservations across a network that loses, repeats and delays messages.
import { test } from "node:test"
import assert from "node:assert/strict"
import { RpmModel } from "../../lib/models/server/rpm.js"
import { cutOff, relayed } from "../jobs/world.mjs"
import { LockManager, MutexError } from "../../index.mjs"
import { fresh, manager, watch } from "../support/manager/world.mjs"
import { HOUR } from "./suite.mjs"

const lost = () => new MutexError("ERR_CONNECT", "the reply was lost")
const isSwap = ({ expect, body }) => expect !== undefined || body !== undefined

/** Replaces the next swap of `name` by `fault`, which gets a function that sends it. */
function atSwap (t, name, fault) {
    const { reservations } = RpmModel.prototype
    const { mock } = t.mock.method(RpmModel.prototype, "reservations", function (operation) {
        const send = () => reservations.call(this, operation)
        if (operation.id !== name || !isSwap(operation))
            return send()
        mock.restore()
        return fault(send)
    })
}

export function network (world) {
    /** The manager closes before its relay does. */
    const relayedTest = (title, body) => test(title, async (t) => {
        const { proxy, url } = await relayed(t, world), locks = new LockManager(url(""))
        await locks.reservation(fresh())
        await body(locks, proxy, t).finally(() => locks.close())
    })

    test("a call whose reply was lost finds out what happened", async (t) => {
        const locks = manager(t, world), name = fresh(), loseReply = () => atSwap(t, name, (send) => send().then(() => Promise.reject(lost())))
        loseReply()
        const booked = await locks.tryReserve(name, HOUR)
        loseReply()
        await booked.extend(2 * HOUR)
        assert.equal((await locks.reservation(name)).token, booked.token)
        loseReply()
        assert.deepEqual([ await booked.release(), await locks.reservation(name) ], [ true, null ])
    })

    test("a call that gives up while its reply is lost leaves no reservation", async (t) => {
        const locks = manager(t, world), name = fresh(), stop = new AbortController()
        atSwap(t, name, async (send) => {
            await send()
            stop.abort()
            throw lost()
        })
        await assert.rejects(locks.reserve(name, HOUR, { signal: stop.signal }), { name: "AbortError" })
        assert.equal(await locks.reservation(name), null)
    })

    test("a write that arrives late neither frees nor replaces the next owner's reservation", async (t) => {
        const locks = manager(t, world), name = fresh(), delayed = []
        const delay = () => atSwap(t, name, async (send) => {
            delayed.push(send)
            throw lost()
        })
        delay()
        const first = await locks.tryReserve(name, HOUR)
        delay()
        await first.extend(HOUR)
        delay()
        await first.release()
        const next = await locks.tryReserve(name, HOUR)
        assert.equal(delayed.length, 3)
        for (const send of delayed)
            assert.equal((await send()).swapped, false)
        assert.equal((await locks.reservation(name)).token, next.token)
    })

    relayedTest("calls outlast a cut at their reply", async (locks, proxy) => {
        const name = fresh(), cutAtReply = () => proxy.translate(() => {
            proxy.translate(undefined)
            proxy.reset()
        })
        cutAtReply()
        const booked = await locks.tryReserve(name, HOUR)
        assert.equal((await locks.reservation(name)).token, booked.token)
        cutAtReply()
        assert.deepEqual([ await booked.release(), await locks.reservation(name) ], [ true, null ])
    })

    relayedTest("a release and a waiting call outlast an outage", async (locks, proxy) => {
        const name = fresh(), booked = await locks.tryReserve(name, HOUR)
        let release, next
        await cutOff(proxy, async () => {
            [ release, next ] = [ watch(booked.release()), locks.reserve(name, HOUR) ]
            await assert.rejects(locks.reserve(fresh(), HOUR, { timeout: 100 }), { code: "ERR_TIMEOUT" })
            assert.equal(release.settled, false)
        })
        assert.equal(await release.promise, true)
        assert.ok((await next).token > booked.token)
    })

    relayedTest("taking and freeing cost one operation each, and tries for one name share an answer", async (locks, proxy, t) => {
        const name = fresh(), { mock } = t.mock.method(RpmModel.prototype, "reservations")
        const operations = () => mock.calls.filter(({ arguments: [ { id } ] }) => id === name).length
        await (await locks.tryReserve(name, HOUR)).release()
        assert.equal(operations(), 2)
        await Promise.all(Array.from({ length: 100 }, () => locks.tryReserve(name, HOUR)))
        assert.equal(operations(), 3)
    })

    // Kubernetes takes one request for each write.
    if (world.server.name !== "kubernetes")
        relayedTest("taking and freeing cost two round trips, which concurrent calls share", async (locks, proxy) => {
            const cycle = async () => (await locks.tryReserve(fresh(), HOUR)).release()
            // A sweep, a renewal or a slow moment adds to a count, so the least of several counts.
            const least = async (work, goal) => {
                let count = Infinity
                for (let round = 0; round < 50 && count > goal; round++)
                    count = Math.min(count, await proxy.roundTrips(work))
                return count
            }
            assert.equal(await least(cycle, 2), 2)
            assert.ok(await least(() => Promise.all(Array.from({ length: 30 }, cycle)), 8) <= 8)
        })
}
