// @ts-check
"use strict"

/*
 * Makes the option `immediately` work under a test's fake clock that starts at 0. The first run is for the latest scheduled time, which is then 0 or earlier.
 * The store cannot note such a time as done, because a stored 0 means that nothing has run. So the schedule gets an extra time, 1 ms after 0.
 * `once()` also stores the period 0 as 1, and users see both as 0.
 */

const { Pattern } = require("../cron/pattern.js")

/** @typedef {import("./schedule.js").Host} Host */
/** @typedef {import("./options.js").ScheduleOptions} ScheduleOptions */

const EPOCH = 1

class PatternFromEpoch extends Pattern {
    /** @param {number} instant */
    next (instant) {
        return instant < EPOCH ? EPOCH : super.next(instant)
    }

    /** @param {number} instant */
    latest (instant) {
        return instant < EPOCH ? -Infinity : Math.max(EPOCH, super.latest(instant))
    }
}

/**
 * @param {Host} host
 * @param {ScheduleOptions} options
 * @returns {[ Host, ScheduleOptions ]} the same objects, unless the first run would have a time up to 0
 */
function fromEpoch (host, options) {
    const { immediately, pattern } = options
    if (!immediately || pattern.latest(host.now()) > 0)
        return [ host, options ]
    return [ { ...host, now: () => Math.max(EPOCH, host.now()) }, { ...options, pattern: new PatternFromEpoch(pattern.cron, pattern.timeZone) } ]
}

/** @param {number} time a scheduled time */
const periodOf = (time) => new Date(time === EPOCH ? 0 : time)

module.exports = { fromEpoch, periodOf }
