import assert from "node:assert/strict"
import { test } from "node:test"
import { callsOf, judgeBookings } from "./bookings.mjs"

const time = (ms) => String(ms * 1_000_000)

/** The lines of a call from `asked` until `answered`, in milliseconds. `found` is `[ owner, token, until ]`. */
function lines (details, asked, answered, found) {
    const common = { file: "history", number: `${details.call} ${asked}` }, [ owner, token, until ] = found ?? []
    return [
        { kind: "booking", ...common, at: time(asked), name: "a", by: details.owner, ...details },
        ...answered === undefined ? [] : [ { kind: "booked", ...common, at: time(answered), found: found && { owner, token, until: time(until) } } ]
    ]
}

const take = (owner, token, at) => lines({ call: "take", owner, ms: 100 }, at, at + 1, [ owner, token, at + 100 ])
const extend = (owner, token, at, ms) => lines({ call: "extend", owner, token, ms, by: "9" }, at, at + 1, [ owner, token, at + ms ])
const release = (owner, token, at) => lines({ call: "release", owner, token, ms: 0, by: "9" }, at, at + 1)
const look = (at, owner, token) => lines({ call: "look" }, at, at + 1, owner === undefined ? undefined : [ owner, token, at + 1 ])
const judged = (history, promised) => judgeBookings(callsOf(history.flat()), { isDurable: true, lateness: 5, ...promised })

function assertCaught (history, pattern, promised) {
    assert.match(judged(history, promised).violations.join("\n"), pattern)
}

test("owners may follow each other after an end, a release or a shortening, also one without an answer", () => {
    const { violations, counts } = judged([
        take("1", 1, 0), look(50, "1", 1), take("2", 2, 100), release("2", 2, 110), look(112), take("3", 3, 120), extend("3", 3, 130, 10),
        take("4", 4, 140), lines({ call: "release", owner: "4", token: 4, ms: 0 }, 150), take("5", 5, 160)
    ])
    assert.deepEqual(violations, [])
    assert.deepEqual(counts, { reserved: 5, denied: 0, unanswered: 1, extendedByOthers: 1, releasedByOthers: 1 })
})

test("two owners at once are caught, also during an extension by another process", () => {
    assertCaught([ take("1", 1, 0), take("2", 2, 90) ], /had two owners/)
    assertCaught([ take("1", 1, 0), take("2", 2, 50), release("1", 1, 60) ], /had two owners/)
    assertCaught([ take("1", 1, 0), extend("1", 1, 50, 500), take("2", 2, 300) ], /had two owners/)
})

test("a reservation that vanishes is caught", () => {
    assertCaught([ take("1", 1, 0), look(50) ], /was seen free/)
})

test("a token that repeats or shrinks is caught, also after a loss of data", () => {
    for (const token of [ 1, 2 ])
        for (const isDurable of [ true, false ])
            assertCaught([ take("1", 2, 0), take("2", token, 200) ], /went back/, { isDurable })
    assert.deepEqual(judged([ take("1", 1, 0), take("2", 2, 50) ], { isDurable: false }).violations, [])
})

test("a name that is blocked beyond its length, a shortening or a release is caught", () => {
    assertCaught([ take("1", 1, 0), look(110, "1", 1) ], /was blocked/)
    assertCaught([ take("1", 1, 0), extend("1", 1, 10, 10), look(50, "1", 1) ], /was blocked/)
    assertCaught([ take("1", 1, 0), release("1", 1, 10), look(12, "1", 1) ], /was blocked/)
})

test("a request that arrives late may block a name for its length, and no longer", () => {
    const late = [ take("1", 1, 0), release("1", 1, 10), look(500, "1", 2), look(600, "1", 2) ]
    assert.deepEqual(judged(late).violations, [])
    assertCaught([ ...late, look(700, "1", 2) ], /was blocked/)
})

test("a stand-in, which has lost its reservation's owner, is a violation", () => {
    assertCaught([ take("1", 5, 0), look(50, "", 1), look(90, "", 1) ], /was seen with a stand-in/)
})
