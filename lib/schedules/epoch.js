// @ts-check
"use strict"

/*
 * A first run under a fake clock that starts at 0. No mark can stand for a time up to 0, so such a schedule gets the extra time 1.
 * `once()` stores the period from 0 in the same way, and users see both as 0.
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
