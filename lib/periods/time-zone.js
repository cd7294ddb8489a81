// @ts-check
"use strict"

/* Periods by the clock of a time zone. An instant counts milliseconds since 1970; a wall time is an instant plus the zone's offset. */

const { outOfRange } = require("../messages/argument-errors.js")

const HOUR = 3_600_000, DAY = 24 * HOUR
/** The range of a `Date`, before and after 1970. */
const MAX_INSTANT = 8.64e15
/** The size of each cache. Zones and offsets are cached because `Intl` is slow, and many jobs may need them at the same moment. */
const MAX_CACHED = 512

/** @type {Map<string, TimeZone>} */
const zones = new Map()

/**
 * Advice for a zone's name with quotes or white space, which some readers of env files leave around a value.
 * @param {string} name of an unknown zone
 */
function adviceForZone (name) {
    if (/["'`\u2018-\u201e]/.test(name))
        return "; remove the quotes from the value"
    return name === name.trim() ? "" : "; remove the white space around the value"
}

class TimeZone {
    #format
    /** @type {Map<number, number>} the offsets in milliseconds, by the instant in seconds */
    #offsets = new Map()

    /**
     * @param {string} name
     * @throws {RangeError} ERR_OUT_OF_RANGE if the runtime does not know the zone
     */
    static named (name) {
        return cached(zones, name, () => new TimeZone(name))
    }

    /** @param {string} timeZone */
    constructor (timeZone) {
        try {
            this.#format = new Intl.DateTimeFormat("en-US", { timeZone, timeZoneName: "longOffset" })
        }
        catch {
            const shown = JSON.stringify(timeZone.slice(0, 64))
            throw outOfRange(`"options.timeZone" must be a time zone such as "Europe/Berlin", not ${shown}${adviceForZone(timeZone)}`)
        }
    }

    /**
     * The first instant of the period that contains `instant`.
     * @param {number} instant
     * @param {number} every the length of a period on the zone's clock
     */
    periodStart (instant, every) {
        const wall = Math.floor(this.#wallTime(instant) / every) * every
        // The period's start by the offset of the day before, and by that of the day after. The two differ if the offset changes near the start.
        const before = wall - this.offset(wall - DAY), after = wall - this.offset(wall + DAY)
        const starts = [ before, after ].filter((start) => start <= instant && this.#wallTime(start) === wall)
        if (starts.length === 0)
            return this.#jumpOver(wall, after, before)
        // When the clock is set back, the wall time can occur twice. A period of up to an hour starts again at the second occurrence.
        // A longer period, such as a day, does not.
        return every <= HOUR ? Math.max(...starts) : Math.min(...starts)
    }

    /**
     * The instant between `low` and `high` at which the clock skips a wall time.
     * @param {number} wall
     * @param {number} low
     * @param {number} high
     */
    #jumpOver (wall, low, high) {
        while (high - low > 1) {
            const middle = low + Math.floor((high - low) / 2)
            if (this.#wallTime(middle) < wall)
                low = middle
            else
                high = middle
        }
        return high
    }

    /** @param {number} instant */
    #wallTime (instant) {
        return instant + this.offset(instant)
    }

    /** @param {number} instant */
    offset (instant) {
        const second = Math.floor(Math.max(-MAX_INSTANT, Math.min(instant, MAX_INSTANT)) / 1000)
        return cached(this.#offsets, second, () => {
            const [ , sign = "+", hours = 0, minutes = 0, seconds = 0 ] = /GMT(\D)(\d+):(\d+)(?::(\d+))?/.exec(this.#format.format(1000 * second)) ?? []
            return (sign === "+" ? 1000 : -1000) * (3600 * Number(hours) + 60 * Number(minutes) + Number(seconds))
        })
    }
}

/**
 * @template Key, Value
 * @param {Map<Key, Value>} cache
 * @param {Key} key
 * @param {() => Value} compute
 */
function cached (cache, key, compute) {
    if (cache.size > MAX_CACHED)
        cache.clear()
    const value = cache.get(key) ?? compute()
    cache.set(key, value)
    return value
}

module.exports = { TimeZone, cached }
