// Which errors end a wait, and which count as "not yet".
import assert, { AssertionError } from "node:assert/strict"
import test from "node:test"
import { waitFor } from "./waiting.mjs"
import { rejection } from "./world.mjs"
import { manager } from "./manager/world.mjs"

const FAILED = new AssertionError({ message: "the job has run twice" })

/** A condition that calls `first` in its first poll, and holds in every later one. */
function holdsAfter (first) {
    let polls = 0
    return () => ++polls > 1 || first()
}

const throwsOnce = (error) => holdsAfter(() => { throw error })

for (const [ kind, error ] of Object.entries({
    "a failed assertion": FAILED,
    "the cause of a cause": new Error("outer", { cause: new Error("inner", { cause: FAILED }) }),
    "one of several errors": new AggregateError([ new Error("other"), FAILED ]),
    "a suppressed error": Object.assign(new Error("disposal"), { error: new Error("other"), suppressed: FAILED })
}))
    test(`an assertion ends the wait as ${kind}, unless the wait retries assertions`, async () => {
        assert.equal(await rejection(waitFor(throwsOnce(error))), error)
        assert.equal(await waitFor(throwsOnce(error), { retryAssertions: true }), true)
    })

test("an assertion in the function of a lock or a job ends the wait", async (t) => {
    const locks = manager(t, { url: () => "spm:" }), fail = () => { throw FAILED }
    for (const call of [
        () => locks.withLock("a", fail),
        () => locks.withLock([ "a", "b" ], { rejectOnLoss: true }, fail),
        () => locks.request("a", fail),
        () => locks.once("a", { at: new Date(1000) }, fail)
    ])
        await assert.rejects(waitFor(holdsAfter(call)), { code: "ERR_ASSERTION" })
})

test("a missing rejection ends the wait", () =>
    assert.rejects(waitFor(holdsAfter(() => rejection(Promise.resolve()))), { code: "ERR_ASSERTION", message: "expected a rejection" }))

test("any other error counts as not yet, and the last is the cause of a timeout", async () => {
    const circular = new Error("refused")
    circular.cause = circular
    for (const error of [ circular, "text", null, undefined ])
        assert.equal(await waitFor(throwsOnce(error)), true)
    await assert.rejects(waitFor(throwsOnce(circular), { timeout: 0 }), { message: /not within 0 ms/, cause: circular })
})

test("with backOff, a long wait polls less often, and still ends with a poll after its time", async () => {
    let polls = 0
    const end = performance.now() + 500
    await waitFor(() => ++polls && performance.now() >= end, { timeout: 500, every: 2, backOff: true })
    assert.ok(polls < 60, `${polls} polls`)
})
