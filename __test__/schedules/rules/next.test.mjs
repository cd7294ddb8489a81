// What runs next, and when.
import { decide, expiryOf, latestStart, manualTime, mayStart, nextTime, slackOf } from "../../../lib/schedules/rules/next.js"
import {
    DAY, FIVE, FOUR, HOUR, HOURLY, MIDNIGHT, MINUTE, ONE, SECOND, THREE, TWO, at, failed, handedOver, ofOnce, running, succeeded, table
} from "./table.mjs"

const SIX = at("06:00"), EACH = { pattern: HOURLY, catchUp: "each" }, FIRST_RUN = { since: THREE - 1, firstDue: FIVE, maxDelay: HOUR }
const decision = (time, until, start = time) => ({ time, start, until }), TOMORROW = decision(THREE + DAY, THREE + DAY)
const retryAt = (start) => decision(THREE, THREE + DAY, start)
const failedAtFour = (fields) => ({ run: failed(THREE, { startedAt: FOUR - SECOND, endedAt: FOUR, ...fields }) })

table("nextTime", ({ pattern, state, now }) => nextTime(pattern, state, now), [
    [ "a failure does not move it", { run: failed(THREE) }, THREE ],
    [ "a mark moves it", { mark: THREE, run: succeeded(THREE) }, THREE + DAY ],
    [ "a read will date the mark of once() in time", { mark: MIDNIGHT, now: at("01:30") }, THREE ],
    [ "no read will date it in time", { mark: MIDNIGHT, now: at("02:30") }, THREE + DAY ]
])

table("latestStart", ({ policy, plan }) => latestStart(policy, plan, THREE), [
    [ "maxDelay counts from the time", { maxDelay: HOUR }, FOUR ],
    [ "for a first run, it counts from the call", FIRST_RUN, SIX ]
])

table("expiryOf", ({ policy, plan }) => expiryOf(policy, plan, THREE), [
    [ "the next time ends a time", {}, THREE + DAY ],
    [ "maxDelay ends it earlier", { maxDelay: HOUR }, FOUR + 1 ],
    [ "only maxDelay ends it if each time runs", { ...EACH, maxDelay: 2 * HOUR }, FIVE + 1 ]
])

table("slackOf", ({ policy, now }) => slackOf(policy, now), [
    [ "lasts until the next time", { now: FOUR }, 23 * HOUR ],
    [ "is the rest of maxDelay", { maxDelay: HOUR, now: at("03:45") }, 15 * MINUTE ],
    [ "is used up at the last instant", { maxDelay: HOUR, now: FOUR }, 0 ],
    [ "is all of maxDelay when only a first run can be due", { maxDelay: HOUR }, HOUR ],
    [ "follows the oldest time that may run", { ...EACH, maxDelay: 100 * MINUTE }, 10 * MINUTE ]
])

table("decide", ({ policy, state, now }) => decide(policy, state, now), [
    [ "waits for the first time", { now: THREE - 1 }, decision(THREE, THREE) ],
    [ "runs it when it comes", { now: THREE }, decision(THREE, THREE + DAY) ],
    [ "repeats no marked time", { mark: THREE }, TOMORROW ],
    [ "runs nothing under a mark far ahead", { mark: THREE + 9 * DAY }, TOMORROW ],
    [ "catches up on the latest time", { pattern: HOURLY }, decision(FIVE, SIX) ],
    [ "catches up on each time from the oldest", EACH, decision(ONE, SIX) ],
    [ "goes back no further than the last run", { ...EACH, run: handedOver(THREE) }, decision(THREE, SIX) ],
    [ "goes back no further than maxDelay", { ...EACH, maxDelay: 2 * HOUR, now: FIVE }, decision(THREE, FIVE + 1) ],
    [ "skips a time after maxDelay", { maxDelay: HOUR, now: FOUR + 1 }, TOMORROW ],
    [ "starts a first run until maxDelay after the call", { ...FIRST_RUN, now: SIX }, decision(THREE, SIX + 1) ],
    [ "pauses 1 s after one failure", failedAtFour({ failures: 0 }), retryAt(FOUR + SECOND) ],
    [ "pauses 1 s after two", failedAtFour({ failures: 1 }), retryAt(FOUR + SECOND) ],
    [ "pauses 4 s after four", failedAtFour({ failures: 3 }), retryAt(FOUR + 4 * SECOND) ],
    [ "pauses five minutes at most", failedAtFour({ failures: 30 }), retryAt(at("04:05")) ],
    [ "pauses no longer than the attempt was late", failedAtFour({ failures: 30, startedAt: at("03:01") }), retryAt(at("04:01")) ],
    [ "pauses by the lateness without a count", failedAtFour({ startedAt: at("03:02") }), retryAt(at("04:02")) ],
    [ "pauses from the start of a killed run", { run: running(THREE) }, retryAt(THREE + SECOND) ],
    [ "does not pause without retry", { ...failedAtFour(), retry: false }, retryAt(THREE) ],
    [ "does not pause for the failure of another time", { run: failed(THREE - DAY) }, retryAt(THREE) ],
    [ "does not pause after a reset", { run: succeeded(THREE) }, retryAt(THREE) ]
])

table("mayStart", ({ policy, state, now }) => mayStart(policy, state, THREE, now), [
    [ "a due time starts", { now: THREE }, true ],
    [ "a newer time does not displace it", { pattern: HOURLY }, true ],
    [ "a mark stops it", { mark: THREE }, false ],
    [ "a backoff stops it", { ...failedAtFour(), now: FOUR }, false ],
    [ "maxDelay stops it", { maxDelay: HOUR }, false ]
])

table("manualTime", ({ policy, state, now }) => manualTime(policy, state, now), [
    [ "takes the latest due time", { pattern: HOURLY }, FIVE ],
    [ "takes the oldest if each time runs", EACH, ONE ],
    [ "takes a killed run", { ...EACH, run: running(THREE) }, THREE ],
    [ "prefers a time that has just come to a failure", { mark: THREE - DAY, run: failed(THREE - DAY), now: THREE }, THREE ],
    [ "takes the latest time if none is due", { ...EACH, since: FIVE }, FIVE ],
    [ "repeats a failure of another expression", { since: FIVE, mark: ONE, run: failed(ONE) }, ONE ],
    [ "repeats no failure before the mark", { since: FIVE, mark: TWO, run: failed(ONE) }, THREE ],
    [ "repeats a failure of once() at a scheduled time", { since: FIVE, run: ofOnce(THREE - DAY, ONE, "failed") }, THREE - DAY ],
    [ "repeats no other failure of once()", { since: FIVE, run: ofOnce(MIDNIGHT, ONE, "failed") }, THREE ],
    [ "repeats no success before the latest time", { since: FIVE, mark: ONE, run: succeeded(ONE) }, THREE ],
    [ "goes back behind no success", { mark: FOUR, run: succeeded(FOUR) }, FOUR ]
])
