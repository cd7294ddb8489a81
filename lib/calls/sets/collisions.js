// @ts-check
"use strict"

const port = require("../../addon/port.js")
const { holdOf } = require("../../lock.js")

/** @typedef {{ reason?: unknown, isHeld: boolean }} Hold */

let hasWarned = false

/**
 * Tracks hash collisions within calls for several names. PostgreSQL's advisory locks hash each name to a numeric key, so two names can be one lock. The
 * call then takes that lock once, under the first name, and this class remembers that the other names are held too.
 */
class Collisions {
    /** @type {Array<{ names: string[], hold: Hold }>} */
    #holds = []
    #place

    /** @param {import("../../input/place.js").Place} place */
    constructor (place) {
        this.#place = place
    }

    /**
     * @param {string[]} names
     * @param {Promise<object | null>} taking the request for their common lock, made under the first name
     */
    add (names, taking) {
        if (!hasWarned) {
            hasWarned = true
            const [ one, other ] = names.map((name) => this.#place.lockOf(name).id).sort()
            // Warnings with equal text are shown once. This text equals that in crates/postgres/src/mutex/names.rs, so one pair of names warns once.
            port.warn("KEY_COLLISION", `locks "${one}" and "${other}" share a 32-bit key on PostgreSQL and exclude each other: see lock_key=64`)
        }
        // A rejection is ignored here, because the caller awaits `taking` too and reports it.
        taking.then((lock) => lock && this.#current().push({ names, hold: /** @type {Hold} */ (holdOf(lock)) }), () => {})
    }

    /** @param {string} name */
    isHeld (name) {
        return this.#current().some(({ names }) => names.includes(name))
    }

    #current () {
        return this.#holds = this.#holds.filter(({ hold }) => hold.reason === undefined && hold.isHeld)
    }
}

module.exports = { Collisions }
