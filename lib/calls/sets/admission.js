// @ts-check
"use strict"

/*
 * Admission control for calls that lock several names, where each held lock occupies one of a few connections (PostgreSQL with `pooler=transaction`). If
 * several calls each took some of their locks, they could use up the connections, and none could get the rest.
 *
 * So a call begins only when there are connections for all its locks, besides those of the calls that are already taking theirs. It then has a turn: a
 * limited time in which to get its locks. If the turn runs out while other calls queue, the call releases what it has and queues again.
 */

const aborts = require("../../core/aborts.js")
const { MutexError } = require("../../errors.js")
const realm = require("../../host/realm.js")
const { clearTimeout, setTimeout } = require("../../host/timing.js")
const { withDeadline } = require("../../core/deadline.js")
const { Patience } = require("../../connection/patience.js")
const { nextPause } = require("../../host/pause.js")

/** The length of a call's turn, in milliseconds. The first is `FIRST_TURN`, and each further one is twice as long, up to `LONGEST_TURN`. */
const FIRST_TURN = 1000, LONGEST_TURN = 16_000

/** @typedef {import("../../input/call-options.js").Given} Given */
/** @typedef {import("../../input/call-options.js").Limits} Limits */

/**
 * The queues by URL, because managers with the same URL share their connections. An entry exists only while it has calls.
 * @type {Map<string, Admission>}
 */
const admissions = new Map()

class Admission {
    calls = 0
    #free
    /** @type {Set<{ size: number, patience: Patience }>} */
    #queue = new Set()

    /** @param {number} capacity */
    constructor (capacity) {
        this.#free = capacity
    }

    /**
     * Queues until there are enough connections, and then runs `take`. Resolves with undefined if the turn ran out before `take` had all its locks.
     * @template T
     * @param {import("../../input/place.js").Place} where
     * @param {string[][]} order
     * @param {Limits} limits
     * @param {number} length of the turn
     * @param {(signal: AbortSignal) => Promise<T>} take
     * @returns {Promise<T | undefined>}
     */
    async turn (where, order, limits, length, take) {
        const place = { size: order.length, patience: new Patience(where) }
        const outcome = place.patience.wait(limits, order[0][0], () => this.#run(place.size, limits.signal, length, take))
        this.#queue.add(place)
        this.#admit()
        try {
            return await outcome
        }
        finally {
            this.#queue.delete(place)
            this.#admit()
        }
    }

    #admit () {
        for (const place of this.#queue) {
            if (place.size > this.#free)
                return
            this.#queue.delete(place)
            place.patience.goOn()
        }
    }

    /**
     * @template T
     * @param {number} size
     * @param {AbortSignal | undefined} signal
     * @param {number} length
     * @param {(signal: AbortSignal) => Promise<T>} take
     */
    async #run (size, signal, length, take) {
        this.#free -= size
        const controller = new realm.AbortController()
        const turnOver = new Error("the call starts over, so that another one can use the connections")
        const unlisten = signal && aborts.listen(signal, (reason) => { controller.abort(reason) })
        const look = () => {
            if (this.#queue.size > 0)
                controller.abort(turnOver)
            else
                timer = setTimeout(look, FIRST_TURN)
        }
        let timer = setTimeout(look, length)
        try {
            return await take(controller.signal)
        }
        catch (error) {
            if (error !== turnOver)
                throw error
            return undefined
        }
        finally {
            this.#free += size
            clearTimeout(timer)
            unlisten?.()
        }
    }
}

/**
 * @param {string[][]} order the locks of the call, from `inOrder()` in order.js
 * @param {number} capacity how many locks the process can hold
 * @throws {MutexError} ERR_SERVER if the call could never get all of its locks
 */
function checkSize ({ length }, capacity) {
    if (length > capacity)
        throw new MutexError("ERR_SERVER", `with pooler=transaction, these names need max_connections=${length + 1} or more, not ${capacity + 1}`)
}

/**
 * Runs `take` when there are connections for it, until it has all locks or fails.
 * @template T
 * @param {import("../../input/place.js").Place} place
 * @param {number} capacity
 * @param {string[][]} order
 * @param {Given} given
 * @param {(given: Given) => Promise<T>} take
 * @returns {Promise<T>}
 */
async function admitted (place, capacity, order, given, take) {
    const { url } = place.anchor, admission = admissions.getOrInsertComputed(url, () => new Admission(capacity))
    admission.calls++
    given = withDeadline(given, place.clock)
    try {
        for (let length = FIRST_TURN; ; length = nextPause(length, LONGEST_TURN)) {
            const taken = await admission.turn(place, order, given, length, (signal) => take({ ...given, signal }))
            if (taken !== undefined)
                return taken
        }
    }
    finally {
        if (--admission.calls === 0)
            admissions.delete(url)
    }
}

module.exports = { admitted, checkSize }
