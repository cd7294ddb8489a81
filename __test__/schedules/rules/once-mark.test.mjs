// What a mark of `once()` means to a schedule.
import { countsFor, datedPlan, finalAt, isBehindMark, markOfNewPlan } from "../../../lib/schedules/rules/once-mark.js"
import { DAY, FOUR, HOURLY, MIDNIGHT, ONE, SECOND, THREE, TWO, at, ofOnce, table } from "./table.mjs"

table("countsFor", ({ pattern, state, now }) => countsFor(pattern, state, now), [
    [ "a dated mark counts for itself", { mark: MIDNIGHT, planMark: MIDNIGHT }, MIDNIGHT ],
    [ "so does that of an earlier run", { mark: MIDNIGHT, run: ofOnce(MIDNIGHT, THREE - SECOND - 1) }, MIDNIGHT ],
    [ "a run from a timer that fired early counts for 03:00", { mark: MIDNIGHT, run: ofOnce(MIDNIGHT, at("02:59:59.800")) }, THREE ],
    [ "the timer may be a second early", { mark: MIDNIGHT, run: ofOnce(MIDNIGHT, THREE - SECOND) }, THREE ],
    [ "an undated mark counts for itself before 02:55", { mark: MIDNIGHT, now: at("02:55") - 1 }, MIDNIGHT ],
    [ "it counts for 03:00 from then on", { mark: MIDNIGHT, now: at("02:55") }, THREE ],
    [ "a scheduled time never counts for the next", { mark: THREE - DAY }, THREE - DAY ]
])

table("datedPlan", ({ pattern, state, now }) => {
    const plan = datedPlan(pattern, state, now)
    return plan === state.plan ? "same" : plan
}, [
    [ "dates a mark before 02:55", { mark: MIDNIGHT, since: ONE, now: TWO }, { since: ONE, mark: MIDNIGHT } ],
    [ "dates none later", { mark: MIDNIGHT, now: at("02:55") }, "same" ],
    [ "dates none twice", { mark: MIDNIGHT, planMark: MIDNIGHT, now: TWO }, "same" ],
    [ "dates none with a record", { mark: MIDNIGHT, run: ofOnce(MIDNIGHT, ONE), now: TWO }, "same" ],
    [ "dates none that is far ahead", { mark: MIDNIGHT + DAY }, "same" ],
    [ "dates no scheduled time", { mark: THREE }, "same" ]
])

table("markOfNewPlan", ({ state, now }) => markOfNewPlan(state, THREE, now), [
    [ "dates a mark that counts for itself", { mark: THREE }, THREE ],
    [ "dates a mark whose time is not in the plan", { mark: MIDNIGHT, since: THREE }, MIDNIGHT ],
    [ "dates a mark whose time has not come", { mark: MIDNIGHT, now: THREE - SECOND - 1 }, MIDNIGHT ],
    [ "dates none whose time once() may have run", { mark: MIDNIGHT, now: THREE - SECOND }, 0 ]
])

table("finalAt", ({ pattern, state, time = THREE, now }) => finalAt(pattern, state, time, now), [
    [ "a dated mark is final", { mark: MIDNIGHT, planMark: MIDNIGHT, now: ONE }, ONE ],
    [ "so is any mark without a further time", { mark: MIDNIGHT, time: Infinity, now: ONE }, ONE ],
    [ "an undated mark waits for the hourly read", { mark: MIDNIGHT, now: at("01:30") }, TWO ],
    [ "without hourly reads, it waits for the time", { pattern: HOURLY, mark: MIDNIGHT, now: ONE }, THREE ],
    [ "it waits for no past time", { pattern: HOURLY, mark: MIDNIGHT, now: FOUR }, FOUR ]
])

table("isBehindMark", ({ mark }) => isBehindMark(THREE, mark, FOUR), [
    [ "the marked time is not", { mark: THREE }, false ],
    [ "an earlier time is", { mark: FOUR }, true ],
    [ "a mark in the future does not count", { mark: FOUR + 1 }, false ]
])
