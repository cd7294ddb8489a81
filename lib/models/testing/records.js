// @ts-check
"use strict"

const { REAL_TIME } = require("../../host/clock.js")
const { MAX_DELAY } = require("../../input/limits.js")

/** @typedef {import("../model.js").StoredRecord} StoredRecord */

/** The records of a test server's reservations or runs, on the clock of that server. */
class Records {
    #clock
    /** @type {Map<string, { record: StoredRecord, timer: unknown }>} */
    #entries = new Map()
    #lastVersion = 0

    /** @param {import("../../host/clock.js").Clock} clock */
    constructor (clock = REAL_TIME) {
        this.#clock = clock
    }

    /**
     * @param {import("../model.js").RecordOperation} operation
     * @returns {import("../model.js").RecordAnswer}
     */
    perform (operation) {
        const now = this.#clock.now(), swapped = "id" in operation && this.#swap(operation, now)
        const entries = "id" in operation ? [ this.#entries.get(operation.id) ] : [ ...this.#entries.values() ]
        return { swapped, records: entries.flatMap((entry) => entry?.record ?? []), next: null, now, resolution: 0, sweepAfter: 0 }
    }

    /**
     * @param {import("../model.js").RecordSwap} swap
     * @param {number} now
     */
    #swap ({ id, expect, body, life = Infinity }, now) {
        const stored = this.#entries.get(id)
        if (expect === undefined && body === undefined || expect?.number !== stored?.record.version.number)
            return false
        this.#clock.clearTimeout(stored?.timer)
        this.#entries.delete(id)
        if (body !== undefined)
            this.#entries.set(id, { record: { id, version: { number: ++this.#lastVersion, tag: null }, writtenAt: now, body }, timer: this.#notice(life) })
        return true
    }

    /**
     * Starts a timer that does nothing, and fires when a record expires. A test may fake the timers but not `Date`. The fake clock then advances
     * only when one of its timers fires, so without this timer it would miss the expiry.
     * @param {number} life the milliseconds until the record expires
     */
    #notice (life) {
        if (this.#clock === REAL_TIME || life > MAX_DELAY)
            return undefined
        const timer = this.#clock.setTimeout(() => {}, life)
        timer.unref()
        return timer
    }

    close () {
        this.#entries.forEach(({ timer }) => this.#clock.clearTimeout(timer))
    }
}

module.exports = { Records }
