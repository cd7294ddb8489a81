// More calls of reserve() wait for one name than may poll it.
import assert from "node:assert/strict"
import { test } from "node:test"
import { MAX_POLLERS, Pollers } from "../../lib/reservations/pollers.js"
import rules from "../../lib/reservations/rules.js"
import { watchLeaks } from "../support/leaks.mjs"
import { fresh, manager } from "../support/manager/world.mjs"
import { waitFor } from "../support/waiting.mjs"
import { HOUR } from "./suite.mjs"

watchLeaks()
const spm = { url: (id) => `spm:${id}` }
const COUNT = 4 * MAX_POLLERS

/** Lets `COUNT` calls wait for a reserved name, until the first has polled three times. Their owners are their positions. */
async function crowd (t, optionsOf = () => ({})) {
    const [ locks, other ] = [ manager(t, spm), manager(t, spm) ], name = fresh(), booked = await other.tryReserve(name, HOUR)
    const { mock } = t.mock.method(rules, "take")
    const attempts = () => Object.groupBy(mock.calls, ({ arguments: [ , { owner } ] }) => owner)
    const calls = Array.from({ length: COUNT }, (_, at) => locks.reserve(name, HOUR, { owner: String(at), ...optionsOf(at) }))
    const outcomes = Promise.allSettled(calls)
    await waitFor(() => attempts()[0]?.length > 3)
    return { locks, other, name, booked, calls, outcomes, attempts }
}

test("only a few of the waiting calls poll, and close() rejects all", async (t) => {
    const { locks, outcomes, attempts } = await crowd(t), counts = Object.values(attempts()).map(({ length }) => length)
    assert.deepEqual([ counts.length, counts.filter((count) => count > 1).length ], [ COUNT, MAX_POLLERS ])
    await locks.close()
    assert.deepEqual((await outcomes).map(({ reason }) => reason.code), Array(COUNT).fill("ERR_CLOSED"))
})

test("each waiting call gets the name in the end, and only one at a time", async (t) => {
    const { other, name, booked, calls } = await crowd(t)
    await Promise.all([ booked.release(), ...calls.map(async (call, at) => {
        const own = await call
        assert.equal((await other.reservation(name)).owner, String(at))
        assert.equal(await own.release(), true)
    }) ])
})

test("a call that does not poll gets the name once its owner has it", async (t) => {
    const { other, name, booked, calls } = await crowd(t), owner = String(COUNT - 1)
    // Both calls enter the name's queue at once, and on spm: no poll comes between them.
    const [ , own ] = await Promise.all([ booked.release(), other.tryReserve(name, HOUR, { owner }) ])
    assert.equal((await calls.at(-1)).token, own.token)
})

test("calls that give up leave their places to the last call, whether they poll or not", async (t) => {
    const stop = new AbortController(), reason = new Error("gone")
    const { booked, calls, outcomes } = await crowd(t, (at) => at < COUNT - 1 ? { signal: stop.signal } : {})
    stop.abort(reason)
    await booked.release()
    assert.equal((await calls.at(-1)).owner, String(COUNT - 1))
    assert.deepEqual((await outcomes).slice(0, -1).map((outcome) => outcome.reason), Array(COUNT - 1).fill(reason))
})

test("a call that does not poll times out, and its cause names the reservation", async (t) => {
    const { locks, name } = await crowd(t), error = await locks.reserve(name, HOUR, { timeout: 50 }).then(assert.fail, (thrown) => thrown)
    assert.equal(error.code, "ERR_TIMEOUT")
    assert.match(String(error.cause), /is reserved until/)
})

test("an owner that always has a waiting call passes its place on when one of its calls ends", async (t) => {
    const stop = new AbortController(), last = COUNT - 1
    // The owners that poll have several calls each, and only the last call is of another owner.
    const { locks, attempts } = await crowd(t, (at) => at === last ? {} : { owner: String(at % MAX_POLLERS), signal: at === 0 ? stop.signal : undefined })
    await waitFor(() => attempts()[0].length > 3 * COUNT / MAX_POLLERS, { what: "three polls of one call" })
    assert.equal(attempts()[last].length, 1)
    stop.abort()
    await waitFor(() => attempts()[last].length > 1, { what: "a poll of the last owner" })
    await locks.close()
})

test("the name's present owner polls without a place, so a place that is given up goes to the next owner", async () => {
    const pollers = new Pollers(), admitted = new Set(), [ next, present ] = [ MAX_POLLERS, MAX_POLLERS + 1 ]
    for (let owner = 0; owner <= present + 1; owner++) {
        pollers.join(owner)
        pollers.admission(owner).then(() => admitted.add(owner))
    }
    pollers.admit(present)
    pollers.leave(0)
    await new Promise(setImmediate)
    assert.deepEqual([ ...admitted ].slice(MAX_POLLERS), [ present, next ])
})
