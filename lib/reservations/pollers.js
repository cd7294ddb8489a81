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
    #polling = 0

    get isEmpty () {
        return this.#entries.size === 0
    }

    /**
     * @param {string} owner of a call that has not got the name. The call must `leave()` at its end
     * @returns {Promise<void>} resolves when the call may poll
     */
    join (owner) {
        const entry = this.#entries.getOrInsertComputed(owner, () => ({ calls: 0, isPolling: false, admission: Promise.withResolvers() }))
        if (++entry.calls === 1)
            this.#parked.push(entry)
        this.#fill()
        return entry.admission.promise
    }

    /** @param {string} owner */
    leave (owner) {
        const entry = /** @type {Entry} */ (this.#entries.get(owner))
        if (--entry.calls > 0)
            return
        this.#entries.delete(owner)
        if (entry.isPolling)
            this.#polling--
        else
            this.#parked.delete(entry)
        this.#fill()
    }

    /**
     * Lets the calls of the name's present owner poll, whatever the limit. They can have the name at once.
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
        while (this.#polling < MAX_POLLERS && this.#parked.length > 0)
            this.#start(/** @type {Entry} */ (this.#parked.shift()))
    }

    /** @param {Entry} entry */
    #start (entry) {
        this.#polling++
        entry.isPolling = true
        entry.admission.resolve()
    }
}

module.exports = { MAX_POLLERS, Pollers }
