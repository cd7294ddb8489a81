// @ts-check
"use strict"

const errors = require("../errors.js")
const notify = require("../core/notify.js")
const realm = require("../host/realm.js")
const { drain, within } = require("../core/drain.js")
const { holdOf } = require("../lock.js")
const { warnIfSlow, warnOfTaken } = require("./shutdown-warnings.js")
const { Work } = require("./work.js")

/** @typedef {import("./connection.js").Connection} Connection */

/** A manager's states, in their order. Only `shutdown()` passes through "finishing", in which locks are still served. "closed" includes the drain. */
/** @typedef {"serving" | "finishing" | "closed"} State */

/** How far a manager's end has come. The first call of `close()` or `finish()` decides how it ends. */
class Shutdown {
    /** What `finish()` waits for. */
    work = new Work()
    #clock
    /** @type {State} */
    #state = "serving"
    #isRequested = false
    #areJobsStopped = false
    /** @type {Promise<void> | undefined} */
    #end
    /** @type {AbortController | undefined} */
    #leaders
    /** @type {Map<Promise<unknown>, string>} the running calls of `once()` and `lead()`, with their names */
    #jobs = new Map()

    /** @param {import("../host/clock.js").Clock} clock */
    constructor (clock) {
        this.#clock = clock
    }

    get state () {
        return this.#state
    }

    get isServing () {
        return this.#state === "serving"
    }

    get isClosed () {
        return this.#state === "closed"
    }

    /** Whether `shutdown()` has been called: `once()` and `lead()` then resolve, where after `close()` they reject. */
    get isRequested () {
        return this.#isRequested
    }

    /** Whether `stopJobs()` has been called. */
    get areJobsStopped () {
        return this.#areJobsStopped
    }

    /** Aborts when the leaders must stop. */
    get leadersSignal () {
        return (this.#leaders ??= new realm.AbortController()).signal
    }

    /** Why calls fail once the manager is closed. */
    error = () => this.#isRequested ? errors.shutDown() : errors.managerClosed()

    /**
     * Counts a call of `once()` or `lead()` until it settles.
     * @template T
     * @param {string} name
     * @param {() => Promise<T>} call
     */
    async duringJob (name, call) {
        const running = this.work.during(call)
        this.#jobs.set(running, name)
        try {
            return await running
        }
        finally {
            this.#jobs.delete(running)
        }
    }

    /**
     * Counts a request that a call from before `shutdown()` makes afterwards, and then its hold.
     * @param {Promise<object | null>} answer
     */
    countRequest (answer) {
        if (this.#state === "finishing")
            this.work.addRequest(answer, (lock) => /** @type {any} */ (lock && holdOf(lock)))
    }

    /**
     * Ends the terms and refuses new jobs and leaders, while locks are still served.
     * @param {Error} reason of the terms' signals
     * @returns {ReadonlyMap<Promise<unknown>, string>} the calls that still run, with their names
     */
    stopJobs (reason) {
        this.#areJobsStopped = true
        this.#leaders?.abort(reason)
        return this.#jobs
    }

    /**
     * Refuses all calls, and closes when the holds have ended or `limit` milliseconds are over.
     * @param {Connection | undefined} connection undefined before the manager's first call
     * @param {number} limit
     */
    close (connection, limit) {
        return this.#begin(() => this.#close(connection, limit))
    }

    /**
     * Serves locks until the present work has ended or `limit` milliseconds are over, and closes.
     * @param {Connection | undefined} connection undefined before the manager's first call
     * @param {number} limit
     */
    finish (connection, limit) {
        this.#isRequested = true
        return this.#begin(() => connection === undefined ? this.#close(connection, limit) : this.#finish(connection, limit))
    }

    /** @param {() => Promise<void>} end */
    #begin (end) {
        if (this.isServing) {
            this.#end = end()
            this.#leaders?.abort(errors.managerClosed())
            notify.flush()
        }
        return /** @type {Promise<void>} */ (this.#end)
    }

    /**
     * @param {Connection} connection
     * @param {number} limit
     */
    async #finish (connection, limit) {
        const { work } = this, { sessions } = connection, clock = this.#clock
        this.#state = "finishing"
        sessions.endShortcut()
        // Calls that wait for the opening become requests at its end.
        const earlyCallsGone = connection.earlyCallsGone()
        if (earlyCallsGone !== undefined)
            work.during(() => earlyCallsGone)
        for (const session of sessions.all())
            work.addSession(session)
        const deadline = clock.now() + limit, finished = work.finish(), stopWarning = warnIfSlow(() => sessions.all())
        if (!work.isIdle)
            await within(finished, limit, clock)
        await this.#close(connection, deadline - clock.now(), () => {
            stopWarning()
            warnOfTaken(sessions.all())
        })
    }

    /**
     * @param {Connection | undefined} connection
     * @param {number} limit
     * @param {() => void} [drained] called before the remaining holds are ended
     */
    async #close (connection, limit, drained) {
        this.#state = "closed"
        if (connection === undefined)
            return
        connection.sessions.endShortcut()
        const opening = connection.abandonOpening()
        if (opening !== undefined)
            await opening
        if (limit > 0)
            await drain(connection.sessions.all(), limit)
        drained?.()
        await connection.close()
    }
}

module.exports = { Shutdown }
