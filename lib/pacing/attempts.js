// @ts-check
"use strict"

const aborts = require("../core/aborts.js")
const { MutexError } = require("../errors.js")
const { clearTimeout, now, setImmediate, setTimeout } = require("../host/timing.js")
const { nextPause } = require("../host/pause.js")
const { withCallers } = require("../diagnostics/stacks.js")

/** The pause before a repetition, in milliseconds. It doubles from the first to the longest. */
const FIRST_PAUSE = 10, LONGEST_PAUSE = 250
/** At a server without a free connection, the pause doubles further, up to this. */
const LONGEST_BACKOFF = 2000
/** Puts the backoffs of a fleet out of step. The jobs of one process stay in step, and so share their logins. */
const JITTER = 1 - Math.random() / 2

/**
 * What the jobs of a manager know of their coordinator.
 * @typedef {object} Contact
 * @property {number | undefined} connectTimeout in milliseconds; undefined without a network
 * @property {import("../host/clock.js").Clock} clock counts the pauses
 * @property {number} answered when any job last got an answer
 */

/** @param {any} error */
const isOutage = (error) => error?.code === "ERR_CONNECT"

/**
 * Bounds the steps of one `once()` call by its `timeout` and `signal`.
 *
 * Only silence and the pauses after failures use up the time. While the server answers other jobs, a slow step is merely queued.
 */
class Attempts {
    #contact
    #limits
    /** Milliseconds. */
    #left
    #pause = FIRST_PAUSE
    #backoff = LONGEST_PAUSE
    /** @type {unknown} */
    #lastFailure

    /**
     * @param {Contact} contact
     * @param {{ name: string, timeout?: number, signal?: AbortSignal, slack?: () => number }} limits
     *     `slack` allows a backoff from a full server. It says in how many milliseconds the step would come too late
     */
    constructor (contact, limits) {
        this.#contact = contact
        this.#limits  = limits
        this.#left    = limits.timeout ?? contact.connectTimeout ?? 0
    }

    /** By default, a first failure is always repeated: a dead connection takes all of `connect_timeout` to show. */
    get mayRepeat () {
        return this.#left > 0 || this.#lastFailure === undefined && this.#limits.timeout === undefined && this.#contact.connectTimeout !== undefined
    }

    get mayAbandon () {
        return this.#limits.signal !== undefined || this.#limits.timeout !== undefined
    }

    /** @throws the reason of the signal, if it has aborted */
    checkSignal () {
        const { signal } = this.#limits
        if (signal?.aborted)
            throw aborts.reasonOf(signal)
    }

    /**
     * Waits for a step to its end. The model bounds that by `connect_timeout`.
     * @template T
     * @param {Promise<T>} step
     */
    async complete (step) {
        const begun = now()
        try {
            const answer = await step
            this.#contact.answered = now()
            return answer
        }
        catch (error) {
            this.#left -= this.#silenceSince(begun)
            throw error
        }
    }

    /**
     * Waits for a step, but abandons it at the signal or at an explicit timeout. The default abandons nothing, because a healthy server
     * may withhold a lock for longer, as in a grace period.
     * @template T
     * @param {Promise<T>} step
     * @param {boolean} [mayQueue] whether the step may wait for the end of other jobs, which is no silence
     * @returns {Promise<T>}
     */
    async ask (step, mayQueue = false) {
        const { signal, timeout } = this.#limits
        if (!this.mayAbandon)
            return await this.complete(step)
        let unlisten = () => {}, unwatch = () => {}
        try {
            return await new Promise((resolve, reject) => {
                this.complete(step).then(resolve, reject)
                if (signal !== undefined)
                    unlisten = aborts.listen(signal, reject)
                if (timeout && !mayQueue && this.#contact.connectTimeout !== undefined)
                    unwatch = this.#onSilence(() => reject(this.#timedOut(this.#lastFailure)))
            })
        }
        finally {
            unwatch()
            unlisten()
        }
    }

    /**
     * Pauses before the next attempt.
     * @param {unknown} failure thrown if the time is over; with an explicit timeout, as the cause of ERR_TIMEOUT
     */
    async pauseAfter (failure) {
        if (!this.mayRepeat)
            throw withCallers(this.#limits.timeout === undefined ? failure : this.#timedOut(failure))
        this.#lastFailure = failure
        const paused = await this.#sleep(Math.min(this.#backoffAfter(failure) ?? this.#nextPause(), Math.max(0, this.#left)))
        this.#left -= paused
    }

    /** @returns {Promise<number>} the length of the pause, which is not counted against the timeout */
    pause () {
        return this.#sleep(this.#nextPause())
    }

    #nextPause () {
        const length = this.#pause
        this.#pause = nextPause(length, LONGEST_PAUSE)
        return length
    }

    /**
     * @param {any} failure
     * @returns {number | undefined} undefined unless the server is full and the step has time to spare
     */
    #backoffAfter (failure) {
        if (failure?.condition !== "server-full" || (this.#limits.slack?.() ?? 0) < 2 * LONGEST_BACKOFF)
            return undefined
        const length = Math.ceil(this.#backoff * JITTER)
        this.#backoff = nextPause(this.#backoff, LONGEST_BACKOFF)
        return length
    }

    /** @param {number} length */
    async #sleep (length) {
        await aborts.sleep(length, this.#limits.signal, this.#contact.clock)
        this.checkSignal()
        return length
    }

    /** After an outage, waits until the calls of other processes have repeated their steps too. Not counted against the timeout. */
    async yieldAfterOutage (isKnownFromOthers = false) {
        if (this.#lastFailure === undefined && !isKnownFromOthers)
            return
        await aborts.sleep(2 * LONGEST_PAUSE, this.#limits.signal, this.#contact.clock)
        this.checkSignal()
    }

    /**
     * Repeats a step through an outage.
     * @template T
     * @param {() => Promise<T>} step
     */
    async repeat (step) {
        for (;;) {
            try {
                return await step()
            }
            catch (error) {
                if (!isOutage(error))
                    throw error
                await this.pauseAfter(error)
            }
        }
    }

    /**
     * @param {() => void} listener called when silence has used up the time
     * @returns {() => void} stops watching
     */
    #onSilence (listener) {
        const begun = now()
        let isWatching = true
        const look = () => {
            if (!isWatching)
                return
            const rest = this.#left - this.#silenceSince(begun)
            if (rest > 0)
                timer = lookAfter(rest)
            else
                listener()
        }
        // After a blocked event loop, timers fire before the answers that came meanwhile are read.
        const lookAfter = (/** @type {number} */ delay) => setTimeout(() => setImmediate(look), delay)
        let timer = lookAfter(Math.max(0, this.#left))
        return () => {
            isWatching = false
            clearTimeout(timer)
        }
    }

    /** @param {number} begun */
    #silenceSince (begun) {
        return now() - Math.max(begun, this.#contact.answered)
    }

    /** @param {unknown} cause */
    #timedOut (cause) {
        const { name, timeout } = this.#limits
        return new MutexError("ERR_TIMEOUT", `once(${JSON.stringify(name)}) was not served within ${timeout} ms`, cause)
    }
}

module.exports = { Attempts, LONGEST_PAUSE, isOutage }
