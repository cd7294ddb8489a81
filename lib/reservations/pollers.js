// @ts-check
"use strict"

/*
 * Limits how many of a manager's waiting `reserve()` calls poll one name. Only one owner can get the name, and each poll passes through the name's queue
 * (turn.js). Thousands of pollers would use up the CPU, and the release that they wait for would queue behind them.
 */

const { Line } = require("../host/line.js")

/** So many owners, each at the longest pause of wait.js, together poll at its shortest pause. */
const MAX_POLLERS = 25

/**
 * The waiting calls of one owner for one name.
 * @typedef {object} Entry
 * @property {number} calls
 * @property {boolean} isPolling
 * @property {PromiseWithResolvers<void>} admission resolves when the calls may poll
 */

/** The owners that wait for one name. */
class Pollers {
    /** @type {Map<string, Entry>} by owner */
    #entries = new Map()
    /** The entries that do not poll yet, in their order of arrival. */
    #parked = new Line()
    /** @type {Set<Entry>} the entries that count towards the limit */
    #placed = new Set()

    get isEmpty () {
        return this.#entries.size === 0
    }

    /** @param {string} owner of a call that has not got the name. The call must `leave()` at its end */
    join (owner) {
        const entry = this.#entries.getOrInsertComputed(owner, () => ({ calls: 0, isPolling: false, admission: Promise.withResolvers() }))
        if (++entry.calls === 1)
            this.#parked.push(entry)
        this.#fill()
    }

    /**
     * @param {string} owner of a call that has joined
     * @returns {Promise<void>} resolves when the call may poll
     */
    admission (owner) {
        return /** @type {Entry} */ (this.#entries.get(owner)).admission.promise
    }

    /**
     * The owner gives up its place, and its other calls line up again. Otherwise owners that always have a waiting call would keep all places.
     * @param {string} owner
     */
    leave (owner) {
        const entry = /** @type {Entry} */ (this.#entries.get(owner))
        if (--entry.calls === 0)
            this.#entries.delete(owner)
        this.#placed.delete(entry)
        if (entry.isPolling && entry.calls > 0)
            this.#parked.push(Object.assign(entry, { isPolling: false, admission: Promise.withResolvers() }))
        else if (!entry.isPolling && entry.calls === 0)
            this.#parked.delete(entry)
        this.#fill()
    }

    /**
     * Lets the calls of the name's present owner poll, because they can have the name at once. They take no place from the owners that wait for one.
     * @param {string} owner
     */
    admit (owner) {
        const entry = this.#entries.get(owner)
        if (entry === undefined || entry.isPolling)
            return
        this.#parked.delete(entry)
        this.#start(entry)
    }

    #fill () {
        while (this.#placed.size < MAX_POLLERS && this.#parked.length > 0) {
            const entry = /** @type {Entry} */ (this.#parked.shift())
            this.#placed.add(entry)
            this.#start(entry)
        }
    }

    /** @param {Entry} entry */
    #start (entry) {
        entry.isPolling = true
        entry.admission.resolve()
    }
}

module.exports = { MAX_POLLERS, Pollers }
