// Which parts of a stored state the rules trust.
import { isAhead, isScheduledTime, markedRun, trustedMark, trustedRun } from "../../../lib/schedules/rules/state.js"
import { DAY, THREE, TWO, at, failed, running, table } from "./table.mjs"

table("isAhead", ({ time }) => isAhead(time, THREE), [
    [ "clocks may differ by five minutes", { time: at("03:05") }, false ],
    [ "any more is a wrong clock", { time: at("03:05") + 1 }, true ]
])

table("isScheduledTime", ({ pattern, time }) => isScheduledTime(pattern, time), [
    [ "the exact time is one", { time: THREE }, true ],
    [ "the rest of its second is none", { time: THREE + 1 }, false ]
])

table("trustedMark", ({ state, now }) => trustedMark(state, now), [
    [ "a past mark counts", { mark: THREE }, THREE ],
    [ "a mark far ahead does not", { mark: THREE + DAY }, 0 ]
])

table("trustedRun", ({ state, now }) => trustedRun(state, now), [
    [ "a new job has none", {}, undefined ],
    [ "a past run counts", { run: failed(THREE) }, failed(THREE) ],
    [ "a period far ahead does not", { run: running(THREE + DAY, { startedAt: THREE }) }, undefined ],
    [ "a start far ahead does not", { run: running(THREE, { startedAt: THREE + DAY }) }, undefined ],
    [ "an end far ahead does not", { run: failed(THREE, { endedAt: THREE + DAY }) }, undefined ]
])

table("markedRun", ({ state }) => markedRun(state), [
    [ "a mark may have no record", { mark: THREE }, undefined ],
    [ "the run of the marked period counts", { mark: THREE, run: running(THREE) }, running(THREE) ],
    [ "that of another period does not", { mark: TWO, run: running(THREE) }, undefined ]
])
