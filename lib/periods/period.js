// @ts-check
"use strict"

/* The periods of `once()`. A period is its start, in milliseconds since 1970. The mark of a name is the latest period that has run, or 0. */

const { isDate } = require("node:util").types
const { outOfRange, wrongType, wrongValue } = require("../messages/argument-errors.js")
const { warnOnce } = require("../messages/index.js")
const { TimeZone } = require("./time-zone.js")

/** How early a timer may fire, in milliseconds. */
const EARLY = 1000
/** How far the clocks of a fleet may differ without a warning, in milliseconds. */
const MAX_SKEW = 300_000
/** The usual periods of `exec --once-every`, which takes seconds. */
const IN_SECONDS = new Map([ [ 3600, "an hour" ], [ 43_200, "12 hours" ], [ 86_400, "a day" ], [ 604_800, "a week" ] ])

// eslint-disable-next-line no-restricted-properties -- periods are times of day
const timeOfDay = () => Date.now()

/** @param {object} target what a URL means. The clock of a test server also follows fake timers that leave `Date` alone */
const timeOfDayAt = (target) => /** @type {{ clock?: import("../host/clock.js").Clock }} */ (target).clock?.now() ?? timeOfDay()

/** @param {{ every?: unknown, at?: unknown, timeZone?: unknown }} options */
function periodOf (options) {
    // Fake clocks start at 0, which means "no mark".
    return Math.max(1, options.every === undefined ? plannedPeriod(options) : regularPeriod(options))
}

/** @param {{ at?: unknown, timeZone?: unknown }} options */
function plannedPeriod ({ at, timeZone }) {
    if (at === undefined)
        throw wrongValue("once() needs \"options.every\", \"options.at\" or both, to name exactly one period")
    if (timeZone !== undefined)
        throw wrongValue("\"options.timeZone\" needs \"options.every\"")
    const instant = instantOf(at)
    // A time in the future is not the actual time, and has a warning of its own.
    if (instant % 1000 !== 0 && instant <= timeOfDay() + MAX_SKEW)
        warnOnce("option \"at\" of once() has milliseconds: if it is the actual time, each process runs the job; add \"every\"", "IPC_MUTEX_ONCE_AT")
    return instant
}

/** @param {{ every?: unknown, at?: unknown, timeZone?: unknown }} options */
function regularPeriod ({ every, at, timeZone }) {
    if (typeof every !== "number")
        throw wrongType("options.every", "a number of milliseconds", every)
    if (!Number.isSafeInteger(every) || every < 1)
        throw outOfRange(`"options.every" must be a whole number of milliseconds, 1 or more, not ${every}`)
    if (timeZone !== undefined && typeof timeZone !== "string")
        throw wrongType("options.timeZone", "a string", timeZone)
    if (IN_SECONDS.has(every)) {
        const advice = `for ${IN_SECONDS.get(every)}, write every: ${`${every * 1000}`.replace(/\B(?=(\d{3})+$)/g, "_")}`
        warnOnce(`option "every" of once() takes milliseconds, so ${every} is ${every / 1000} s; ${advice}`, "IPC_MUTEX_ONCE_EVERY")
    }
    const instant = at === undefined ? Math.floor(timeOfDay() + Math.min(EARLY, every / 10)) : instantOf(at)
    return timeZone === undefined ? Math.floor(instant / every) * every : TimeZone.named(timeZone).periodStart(instant, every)
}

/** @param {unknown} at */
function instantOf (at) {
    if (!isDate(at))
        throw wrongType("options.at", "a Date", at)
    if (!(at.getTime() >= 0))
        throw outOfRange("\"options.at\" must be a valid date in or after 1970")
    return at.getTime()
}

/**
 * Warns of a period that is further ahead than clocks differ. Its caller expects a delay.
 * @param {{ name: string, period: number }} job
 * @param {number} now
 */
function warnIfAhead ({ name, period }, now) {
    if (period > Math.max(now, timeOfDay()) + MAX_SKEW)
        warnOnce(`once(${JSON.stringify(name)}) does not wait: "at" names a period in the future, and delays nothing; call once() when that time has come`,
            "IPC_MUTEX_ONCE_AT")
}

/**
 * Whether a mark covers a period. Warns if the mark can only come from a wrong clock or a wrong `at`.
 * @param {number} mark
 * @param {{ name: string, period: number }} job
 */
function covers (mark, { name, period }) {
    if (mark > period && mark > timeOfDay() + MAX_SKEW) {
        const date = new Date(mark).toJSON() ?? mark
        warnOnce(`job ${JSON.stringify(name)} does not run: its mark lies in the future, at ${date}; see "ipc-mutex reset"`, "IPC_MUTEX_ONCE_FUTURE")
    }
    return mark >= period
}

module.exports = { EARLY, MAX_SKEW, covers, periodOf, timeOfDay, timeOfDayAt, warnIfAhead }
