// The current release makes reservations and ends. An earlier release then works on the same store, and must neither see nor change them.
import assert from "node:assert/strict"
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
