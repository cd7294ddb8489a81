// @ts-check
"use strict"

/*
 * The option `immediately`. A job's stored *plan* has a time `since`, and only scheduled times after it run.
 * For a new job, `since` is set just before the latest scheduled time, which is then due like any other.
 *
 * For an hourly job that is first scheduled at 10:20, `since` is 09:59:59.999, `firstDue` is 10:20, and the first run's period is 10:00.
 */

const { decide } = require("./next.js")
const { isScheduledTime } = require("./state.js")

/** @typedef {import("../plan.js").Plan} Plan */

/**
 * Whether a call of `schedule()` with `immediately` must store a plan with a first run.
 * @param {import("./state.js").Policy} policy
 * @param {import("../ledger.js").Reading} reading
 * @param {Plan | undefined} own the stored plan, if it has this cron expression
 * @param {number} calledAt
 */
function needsFirstRun (policy, { found, mark, run, now }, own, calledAt) {
    const hasFallenDueSinceCall = policy.pattern.next(calledAt) <= now
    if (hasFallenDueSinceCall)
        return false
    // The plan is stored even if `once()` has run this job before. If that run covers the first run's period, the other rules count the period as done.
    const hasNeverHadPlan = found.plan === undefined && !found.isRemoved
    if (hasNeverHadPlan)
        return true
    const hasRun = mark !== 0 || run !== undefined
    if (hasRun)
        return false
    if (own === undefined)
        return true
    const hasRunBeforeLostData = isScheduledTime(policy.pattern, own.since), isDueAnyway = decide(policy, { plan: own, mark }, now).time <= now
    return !hasRunBeforeLostData && !isDueAnyway
}

/**
 * @param {import("./state.js").Pattern} pattern
 * @param {Plan} plan whose `since` is the time of the call of `schedule()`
 * @returns {Plan}
 */
const withFirstRun = (pattern, plan) => ({ ...plan, since: pattern.latest(plan.since) - 1, firstDue: plan.since })

module.exports = { needsFirstRun, withFirstRun }
