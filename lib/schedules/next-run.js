// @ts-check
"use strict"

const { Pattern } = require("../cron/pattern.js")
const { nextTime } = require("./rules.js")

/**
 * The first unmarked time of a stored plan. Failed attempts do not move it.
 * @param {import("./rules.js").JobState} state
 * @param {number} now the time of day
 * @returns {Date | null} null if the plan has no further time
 * @throws {Error} if this process cannot read the plan's pattern or zone
 */
function nextRunOf (state, now) {
    const time = nextTime(Pattern.of(state.plan.cron, state.plan.timeZone), state, now)
    return time === Infinity ? null : new Date(time)
}

module.exports = { nextRunOf }
