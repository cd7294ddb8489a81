// The option `immediately`.
import { needsFirstRun, withFirstRun } from "../../../lib/schedules/rules/first-run.js"
import { FOUR, MIDNIGHT, MINUTE, THREE, TWO, failed, table } from "./table.mjs"

const REMOVED = { isRemoved: true }, OTHER = { plan: { cron: "@weekly" } }

table("needsFirstRun", ({ policy, plan, found, mark, run, now, calledAt = now }) =>
    needsFirstRun(policy, { found: found ?? { plan }, mark, run, now }, found ? undefined : plan, calledAt), [
    [ "a new job needs one", { found: {} }, true ],
    [ "so does a job that only once() has run", { found: {}, mark: MIDNIGHT }, true ],
    [ "a time since the call replaces it", { found: {}, calledAt: TWO, now: THREE }, false ],
    [ "a removed job that never ran needs one", { found: REMOVED }, true ],
    [ "a removed job that has run needs none", { found: REMOVED, mark: THREE }, false ],
    [ "a changed job that never ran needs one", { found: OTHER }, true ],
    [ "a changed job with a record needs none", { found: OTHER, run: failed(THREE) }, false ],
    [ "a plan that awaits its first time needs one", { since: FOUR }, true ],
    [ "a plan with a restored run needs none", { since: THREE }, false ],
    [ "a plan that is due needs none", { now: THREE }, false ],
    [ "a plan whose time has expired needs one", { maxDelay: MINUTE }, true ]
])

table("withFirstRun", ({ pattern, plan }) => withFirstRun(pattern, plan), [
    [ "begins just before the latest time", { since: FOUR }, { since: THREE - 1, mark: 0, firstDue: FOUR } ]
])
