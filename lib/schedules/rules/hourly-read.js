// @ts-check
"use strict"

/*
 * A schedule whose next run is far away reads the store now and then, to repair lost data. This file says when.
 * All instances read at the full hour, so that a database that suspends itself when idle can do so in between.
 */

const HOUR = 3_600_000
/** Each further thousand schedules of a manager adds an hour between two reads. */
const SCHEDULES_PER_HOUR = 1000

/**
 * @param {number} now
 * @param {number} sleep for how many milliseconds the schedule has nothing to run
 * @param {number} [scheduleCount] of its manager
 * @returns {number} Infinity if the sleep is too short to need a read
 */
function nextHourlyRead (now, sleep, scheduleCount = 1) {
    if (sleep <= HOUR)
        return Infinity
    const interval = HOUR * Math.max(1, Math.ceil(scheduleCount / SCHEDULES_PER_HOUR))
    return (Math.floor(now / interval) + 1) * interval
}

module.exports = { nextHourlyRead }
