// @ts-check
"use strict"

/* The retries and the time limit of a job's requests to the store. A *step* is one such request. */

const aborts = require("../core/aborts.js")
const { MutexError } = require("../errors.js")
const { clearTimeout, now, setImmediate, setTimeout } = require("../host/timing.js")
const { nextPause } = require("../host/pause.js")
const { withCallers } = require("../diagnostics/stacks.js")

/** The pause before a repetition, in milliseconds. It doubles from the first to the longest. */
const FIRST_PAUSE = 10, LONGEST_PAUSE = 250
/** At a server without a free connection, the pause doubles further, up to this. */
const LONGEST_BACKOFF = 2000
/**
 * A random factor for the backoff, so that processes retry at different times.
 * It is drawn once per process, so the jobs of one process retry together and share one attempt to connect.
 */
const JITTER = 1 - Math.random() / 2

/**
 * What the jobs of a manager know of their store.
 * @typedef {object} Contact
 * @property {number | undefined} connectTimeout in milliseconds; undefined without a network
 * @property {import("../host/clock.js").Clock} clock times the pauses between retries
 * @property {number} answered when the store last answered any job of the manager, by `now()`
 */

/** @param {any} error */
const isOutage = (error) => error?.code === "ERR_CONNECT"

/**
 * Bounds the steps of one `once()` call by its `timeout` and `signal`.
 *
 * The time limit is `timeout`, or else `connect_timeout`.
 * Only two things use it up: the pauses after failures, and *silence*, in which the store answers no job of the manager.
 * While the store answers other jobs, a slow step is merely waiting in a queue.
 */
class Attempts {
    #contact
    #limits
    /** What remains of the time limit, in milliseconds. */
    #left
    #pause = FIRST_PAUSE
    #backoff = LONGEST_PAUSE
    /** @type {unknown} */
    #lastFailure

    /**
     * @param {Contact} contact
     * @param {{ name: string, timeout?: number, signal?: AbortSignal, slack?: () => number }} limits
     *     `slack` returns in how many milliseconds the step would be too late. With enough slack, the pauses at a full server grow to `LONGEST_BACKOFF`
     */
    constructor (contact, limits) {
        this.#contact = contact
        this.#limits  = limits
        this.#left    = limits.timeout ?? contact.connectTimeout ?? 0
    }

    /**
     * Whether a failed step may be retried. Without `timeout`, the first failure on a server is always retried.
     * A dead connection fails only after `connect_timeout`, so that failure alone would use up the time limit.
     */
    get mayRepeat () {
        return this.#left > 0 || this.#lastFailure === undefined && this.#limits.timeout === undefined && this.#contact.connectTimeout !== undefined
    }

    /** Whether `ask()` may stop waiting for a step that is still under way. */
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
     * Waits until a step settles, whatever `timeout` and `signal` say. The request has its own limit of `connect_timeout`.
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
     * Waits for a step, but rejects when `signal` aborts, or when silence has used up an explicit `timeout`.
     * The default time limit never ends this wait, because a healthy server may withhold a lock for longer, as Redis does in the grace period after a failover.
     * @template T
     * @param {Promise<T>} step
     * @param {boolean} [mayQueue] whether the step may have to wait until other jobs end. `timeout` then does not end the wait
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

    /**
     * If this call has met an outage, waits for twice `LONGEST_PAUSE`, so that other processes can retry their pending writes first.
     * The wait does not count against the timeout. `isKnownFromOthers` says that another job of the manager has just met an outage.
     */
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
        // After the event loop was blocked, timers fire before the answers that arrived meanwhile are read. `setImmediate()` lets those be read first.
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
