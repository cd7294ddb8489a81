// @ts-check
"use strict"

/*
 * Finds a time zone that a schedule's author may not have meant: an ambiguous abbreviation, or the default of UTC in a process with another local time.
 * This file uses `Date` and not `Intl`, whose first use takes megabytes of memory.
 */

const { fieldsOf, hasAllValues, valuesOf } = require("./fields.js")

const MINUTES_PER_DAY = 1440

/** Ambiguous abbreviations that `Intl` accepts. The first zone is the one that `Intl` chooses, and the others are zones that people may mean instead. */
const ABBREVIATIONS = new Map([
    [ "ACT", [ "Australia/Darwin", "Australia/Sydney", "America/Rio_Branco" ] ],
    [ "ART", [ "Africa/Cairo", "America/Argentina/Buenos_Aires" ] ],
    [ "AST", [ "America/Anchorage", "America/Halifax", "Asia/Riyadh" ] ],
    [ "BST", [ "Asia/Dhaka", "Europe/London" ] ],
    [ "CST", [ "America/Chicago", "Asia/Shanghai" ] ],
    [ "ECT", [ "Europe/Paris", "America/Guayaquil" ] ],
    [ "EST", [ "America/Panama", "America/New_York" ] ],
    [ "IST", [ "Asia/Kolkata", "Europe/Dublin", "Asia/Jerusalem" ] ],
    [ "MIT", [ "Pacific/Apia", "Pacific/Marquesas" ] ],
    [ "MST", [ "America/Phoenix", "America/Denver" ] ],
    [ "NST", [ "Pacific/Auckland", "America/St_Johns" ] ],
    [ "SST", [ "Pacific/Guadalcanal", "Pacific/Pago_Pago", "Asia/Singapore" ] ]
])

/** @param {string} timeZone */
const isAmbiguousZone = (timeZone) => ABBREVIATIONS.has(timeZone.toUpperCase())

/** @param {string} timeZone is ambiguous */
function describeAmbiguousZone (timeZone) {
    const [ taken, ...others ] = ABBREVIATIONS.get(timeZone.toUpperCase()) ?? []
    const effect = `runs by the clock of ${taken}${/^[EM]ST$/i.test(timeZone) ? ", without daylight saving time" : ""}`
    return `timeZone "${timeZone}" ${effect}; to keep that, write "${taken}"; otherwise write ${others.map((zone) => `"${zone}"`).join(" or ")}`
}

/**
 * Whether a pattern has other times on a clock that differs by `shift` minutes.
 * @param {string} cron
 * @param {number} shift
 */
function isMovedBy (cron, shift) {
    if (shift === 0)
        return false
    if (cron.startsWith("@"))
        return cron.toLowerCase() !== "@hourly" || shift % 60 !== 0
    const fields = fieldsOf(cron).slice(-5)
    if (!fields.slice(2).every(hasAllValues))
        return true
    const [ minutes, hours ] = fields.slice(0, 2).map(valuesOf)
    const matches = (/** @type {number} */ time) => minutes.has(time % 60) && hours.has(Math.floor(time / 60) % 24)
    return [ ...hours ].some((hour) => [ ...minutes ].some((minute) => !matches(MINUTES_PER_DAY + 60 * hour + minute + shift)))
}

/**
 * Whether a pattern would have other times in the process's zone.
 * @param {import("./pattern.js").Pattern} pattern in UTC
 */
function differsLocally (pattern) {
    const year = new Date().getUTCFullYear(), months = Array.from({ length: 12 }, (_, month) => Date.UTC(year, month))
    const shiftAt = (/** @type {number} */ instant) => new Date(instant).getTimezoneOffset()
    const shifts = [ ...new Set(months.map(shiftAt)) ].filter((shift) => isMovedBy(pattern.cron, shift))
    // An offset matters only if the job runs while it applies. In London, for example, a job that runs only in winter has the same times as in UTC.
    return shifts.length > 0 && months.some((start) => [ pattern.next(start), pattern.latest(start) ].some((time) => shifts.includes(shiftAt(time))))
}

/** @param {string} cron */
function describeMissingZone (cron) {
    const [ , named ] = /^:?([A-Z][A-Za-z]+\/[\w/+-]+)$/.exec(process.env.TZ ?? "") ?? []
    const local = named === undefined ? "Intl.DateTimeFormat().resolvedOptions().timeZone" : `"${named}"`
    return `cron expression ${JSON.stringify(cron.slice(0, 64))} runs in UTC, not in this process's time zone; ` +
        `to keep that, write timeZone: "UTC"; for local time, write timeZone: ${local}`
}

module.exports = { describeAmbiguousZone, describeMissingZone, differsLocally, isAmbiguousZone }
