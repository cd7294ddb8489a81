// What is done, and how a plan tells that to other instances.
import { Pattern } from "../../../lib/cron/pattern.js"
import { amendedPlan, doneUntil, firstPending, markedTime, newPlan } from "../../../lib/schedules/rules/done.js"
import { DAY, FOUR, HOUR, HOURLY, MIDNIGHT, ONE, THREE, TWO, at, failed, handedOver, running, succeeded, table } from "./table.mjs"

const NEW_YORK = Pattern.of("0 3 * * *", "America/New_York")
const ranInNewYork = (mark, hours) =>
    ({ pattern: NEW_YORK, mark, run: succeeded(mark, { timeZone: NEW_YORK.timeZone, offset: hours * HOUR }), now: at("12:00") })

table("markedTime", ({ pattern, state, now }) => markedTime(pattern, state, now), [
    [ "no mark counts for nothing", { planMark: MIDNIGHT }, 0 ],
    [ "a mark far ahead counts for nothing", { mark: THREE + DAY }, 0 ],
    [ "a schedule's mark counts for itself", { mark: THREE, run: succeeded(THREE) }, THREE ],
    [ "so does a late run of another expression", { mark: ONE, run: running(ONE, { startedAt: FOUR }) }, ONE ],
    [ "a mark of once() counts for the next time", { mark: MIDNIGHT }, THREE ],
    [ "an earlier 03:00 by other rules of the zone counts for this one", ranInNewYork(at("07:00"), -4), at("08:00") ],
    [ "a later 03:00 by other rules counts for itself", ranInNewYork(at("09:00"), -6), at("09:00") ],
    [ "a mark that is a time here too hides no later time",
        { pattern: HOURLY, mark: THREE, run: succeeded(THREE, { offset: HOUR }) }, THREE ]
])

table("doneUntil", ({ pattern, state, now }) => doneUntil(pattern, state, now), [
    [ "a mark after the plan decides", { mark: THREE }, THREE ],
    [ "a plan after the mark decides", { mark: THREE, since: FOUR }, FOUR ]
])

table("firstPending", ({ pattern, state, now, known }) => firstPending(pattern, state, now, known), [
    [ "a new job begins after its plan", {}, THREE ],
    [ "a marked time is done, also if it failed", { mark: THREE, run: failed(THREE) }, THREE + DAY ],
    [ "a running time is not pending", { run: running(THREE) }, THREE + DAY ],
    [ "a killed run is pending", { run: running(THREE), known: { isIdle: true } }, THREE ],
    [ "a failed run is pending, and no time before it", { pattern: HOURLY, run: failed(THREE) }, THREE ],
    [ "a run that was handed over is pending", { run: handedOver(THREE) }, THREE ],
    [ "a success needs no mark", { run: succeeded(THREE) }, THREE + DAY ],
    [ "after a move to another zone, its 03:00 runs on the same day", { pattern: NEW_YORK, mark: THREE, run: succeeded(THREE) }, at("08:00") ]
])

table("newPlan", ({ pattern, state, now }) => newPlan(pattern, state, now), [
    [ "dates an old mark", { since: FOUR, mark: MIDNIGHT }, { since: FOUR, mark: MIDNIGHT } ],
    [ "leaves a mark undated that may be of its first time", { since: TWO, mark: MIDNIGHT }, { since: TWO, mark: 0 } ]
])

table("amendedPlan", ({ pattern, state, remembered = THREE, now }) => {
    const plan = amendedPlan(pattern, state, remembered, now)
    return plan === state.plan ? "same" : plan
}, [
    [ "restores a lost run", {}, { since: THREE, mark: 0 } ],
    [ "restores it over an older record", { run: succeeded(THREE - DAY) }, { since: THREE, mark: 0 } ],
    [ "restores it over an older mark", { mark: THREE - DAY, run: running(THREE) }, { since: THREE, mark: 0 } ],
    [ "adds nothing that the mark tells", { mark: THREE }, "same" ],
    [ "does not undo a reset", { run: succeeded(THREE) }, "same" ],
    [ "takes the start of an instance for no run", { remembered: ONE }, "same" ],
    [ "dates a mark of once()", { remembered: 0, mark: MIDNIGHT, now: ONE }, { since: at("00:30"), mark: MIDNIGHT } ]
])
