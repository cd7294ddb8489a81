// @ts-check
"use strict"

/* Keeps a manager's interruptible calls that wait or hold, and polls the records of their names. All records are read together, to share round trips. */

const { outsideFrames } = require("./enclosing.js")

/** @typedef {{ since?: bigint, stop: () => void }} Call `since` is the record's token at the call's arrival, once the store has answered */

/**
 * For how many names `interval` holds. With more, the pause grows in proportion, so the number of reads per second has a limit.
 * Where the server hardly notices a read, the limit protects this process.
 */
const MAX_NAMES = 200, MAX_NAMES_OF_CHEAP_READS = 2000

class Watcher {
    #setup
    #interval
    #read
    #hasCheapReads
    /**
     * @type {Map<string, { calls: Set<Call>, isReading: boolean, lowest?: bigint }>} by the record's id, the calls that have not been interrupted, oldest
     *     first. No call has a `since` below `lowest`
     */
    #watched = new Map()
    /** @type {unknown} runs while any name is watched */
    #timer

    /**
     * @param {import("../../manager/setup.js").Setup} setup
     * @param {number} interval in milliseconds
     * @param {(id: string) => Promise<bigint>} read gives the token of a record
     * @param {() => boolean} hasCheapReads
     */
    constructor (setup, interval, read, hasCheapReads) {
        this.#setup         = setup
        this.#interval      = interval
        this.#read          = read
        this.#hasCheapReads = hasCheapReads
    }

    /**
     * @param {string} id
     * @param {Call} call
     */
    add (id, call) {
        this.#watched.getOrInsertComputed(id, () => ({ calls: new Set(), isReading: false })).calls.add(call)
        if (this.#timer === undefined)
            this.#pollLater()
    }

    /**
     * @param {string} id
     * @param {Call} call
     */
    delete (id, call) {
        const calls = this.#watched.get(id)?.calls
        if (calls?.delete(call) && calls.size === 0 && this.#watched.delete(id) && this.#watched.size === 0) {
            this.#setup.place.clock.clearTimeout(this.#timer)
            this.#timer = undefined
        }
    }

    /**
     * Notes a call's place among the record's tokens.
     * @param {string} id
     * @param {Call} call
     * @param {bigint} since
     */
    arrived (id, call, since) {
        const watched = this.#watched.get(id)
        call.since = since
        if (watched !== undefined && (watched.lowest === undefined || since < watched.lowest))
            watched.lowest = since
    }

    /**
     * @param {string} id
     * @param {(call: Call) => boolean} [isMeant]
     */
    stop (id, isMeant = () => true) {
        // From the last to the first, so that no waiter gets the lock because one before it leaves.
        for (const call of [ ...this.#watched.get(id)?.calls ?? [] ].filter(isMeant).reverse()) {
            this.delete(id, call)
            call.stop()
        }
    }

    /**
     * Stops the calls that have arrived before the record got this token.
     * @param {string} id
     * @param {bigint} token
     */
    saw (id, token) {
        const watched = this.#watched.get(id)
        // Each call of a long queue reads the record, so the calls are visited only if one of them can be older than the token.
        if (watched === undefined || watched.lowest === undefined || watched.lowest >= token)
            return
        watched.lowest = token
        this.stop(id, ({ since }) => since !== undefined && since < token)
    }

    #pollLater () {
        const pause = this.#interval * Math.max(1, this.#watched.size / (this.#hasCheapReads() ? MAX_NAMES_OF_CHEAP_READS : MAX_NAMES))
        const timer = this.#timer = outsideFrames(() => this.#setup.place.clock.setTimeout(() => this.#poll(), pause))
        timer.unref?.()
    }

    #poll () {
        // The holders of a closed manager have been told to stop, and its waiters are rejected.
        if (this.#setup.shutdown.isClosed)
            return
        for (const [ id, watched ] of this.#watched)
            if (!watched.isReading) {
                watched.isReading = true
                // After a failure, the next poll finds the interrupt.
                this.#read(id).then((token) => this.saw(id, token), () => {}).finally(() => { watched.isReading = false })
            }
        this.#pollLater()
    }
}

module.exports = { Watcher }
