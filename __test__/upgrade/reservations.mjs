// The current release makes reservations. An earlier release works on the same store: its locks leave them alone, and its reservations respect them.
import assert from "node:assert/strict"
import { checkRound } from "../reservations/cart-history.mjs"
import { freshId } from "../support/world.mjs"
import { waitFor } from "../support/waiting.mjs"
import { managers, mutexes } from "./releases.mjs"

const HOUR = 3_600_000

/** Runs `work` between the making of reservations and their check. No process of the current release lives meanwhile. */
async function besideReservations (t, url, name, work) {
    const [ maker ] = await managers(t, url, name, "current"), freed = `${name}:freed`
    const live = [ { name, ms: HOUR, owner: "ä 'one'" }, { name: `${name}/leader`, ms: Infinity, owner: "two" } ]
    // One at a time, because an answer does not tell which call of `reserve` it belongs to.
    const tokens = [ await maker.reserve(live[0]), await maker.reserve(live[1]) ], before = await maker.reserve({ name: freed, ms: HOUR })
    assert.equal(await maker.unreserve(freed), true)
    await maker.kill()

    await work()

    const [ reader ] = await managers(t, url, name, "current")
    for (const [ at, wanted ] of live.entries()) {
        assert.equal(await reader.reserve({ ...wanted, owner: "another" }), null)
        assert.equal(await reader.reserve(wanted), tokens[at])
        assert.equal(await reader.unreserve(wanted.name), true)
    }
    assert.ok(await reader.reserve({ name: freed, ms: 1 }) > before)
}

export function leavesReservations (t, store, params) {
    const name = freshId(), url = store.url("", params)
    return besideReservations(t, url, name, async () => {
        const [ manager ] = await managers(t, url, name, "earlier"), [ mutex ] = await mutexes(t, store.url(name, params), "earlier")
        const listed = async () => (await manager.list()).filter((each) => each.includes(name))
        assert.deepEqual([ await listed(), await mutex.query() ], [ [], { held: [], pending: [] } ])
        assert.equal(await manager.once({ every: HOUR }), "ran")
        assert.equal(await manager.fits({ weight: 5 }), true)
        await mutex.lock()
        assert.deepEqual(await listed(), [ name ])
        await mutex.release()
    })
}

export async function sharesCarts (t, url) {
    const [ current, earlier ] = await managers(t, url, freshId(), "current", "earlier"), row = (base = freshId()) => [ 1, 2, 3 ].map((at) => `${base}:${at}`)
    const names = row(), cart = { names, ms: HOUR, owner: "a" }, tokens = await current.reserveAll(cart)
    for (const name of names) {
        const { owner, token, expires } = await earlier.find(name)
        assert.deepEqual([ owner, token, expires < Date.now() + 2 * HOUR ], [ "a", tokens.get(name), true ])
        assert.equal(await earlier.reserve({ name, ms: HOUR, owner: "b" }), null)
    }
    await earlier.extend({ name: names[0], ms: 3 * HOUR })
    assert.ok((await current.find(names[0])).expires > Date.now() + 2 * HOUR)
    assert.equal(await earlier.unreserve(names[1]), true)
    assert.equal(await current.reserveAll({ ...cart, owner: "b" }), null)
    const again = await current.reserveAll(cart)
    assert.deepEqual(names.map((name) => Math.sign(Number(again.get(name) - tokens.get(name)))), [ 0, 1, 0 ])

    for (let round = 0; round < 12; round++) {
        const seats = row(), name = seats[round % 3], stored = new Map()
        const [ all, one ] = await Promise.all([ current.reserveAll({ ...cart, names: seats }), earlier.reserve({ name, ms: HOUR, owner: "b" }) ])
        for (const seat of seats)
            stored.set(seat, await earlier.find(seat))
        const single = { owner: "b", names: [ name ], cart: one && { tokens: new Map([ [ name, one ] ]) } }
        checkRound([ { owner: "a", names: seats, cart: all && { tokens: all } }, single ], stored)
    }
}

/** For the stores of the record engine. Only a sweep removes the record of a dead holder whose lock nobody wants. */
export function sweepsBesideReservations (t, store, params) {
    const name = freshId(), short = { ...params, ttl: 3 }
    const isStored = async () => (await store.leftovers({ connections: false })).some((trace) => trace.includes(name))
    return besideReservations(t, store.url("", params), name, async () => {
        const [ victim ] = await mutexes(t, store.url(name, short), "earlier"), [ sweeper ] = await mutexes(t, store.url(freshId(), short), "earlier")
        await victim.lock()
        assert.equal(await isStored(), true)
        await victim.kill()
        // A process sweeps only while it is in use.
        await waitFor(async () => await sweeper.isFree() && !await isStored(), { timeout: 400_000, every: 500, what: "a sweep" })
    })
}
