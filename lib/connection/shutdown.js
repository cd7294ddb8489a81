// @ts-check
"use strict"

const realm = require("../host/realm.js")
const { drain, within } = require("../core/drain.js")
const { warnIfSlow, warnOfTaken } = require("./shutdown-warnings.js")
const { Work } = require("./work.js")

/** @typedef {import("./connection.js").Connection} Connection */

/** A manager's states, in their order. Only `shutdown()` passes through "finishing", in which locks are still served. "closed" includes the drain. */
/** @typedef {"serving" | "finishing" | "closed"} State */

/** How many milliseconds `finish()` waits for the records of runs that have ended. */
const LAST_WRITES = 2000

/**
 * How far a manager's end has come. The first call of `close()` or `finish()` decides how it ends.
 *
 * This module loads with the constructor. A test runner may reset its modules before the first call, so only the connection touches holds and events.
 */
class Shutdown {
    /** What `finish()` waits for. */
    work = new Work()
    /** @type {(() => Promise<unknown> | undefined) | undefined} repeats the writes that the work has left behind, if there are any */
    lastWrites
    #clock
    #errors
    /** @type {State} */
    #state = "serving"
    #isRequested = false
    #deadline = Infinity
    /** @type {Promise<void> | undefined} */
    #end
    /** @type {AbortController | undefined} */
    #leaders

    /**
     * @param {import("../host/clock.js").Clock} clock
     * @param {typeof import("../errors.js")} errors
     */
    constructor (clock, errors) {
        this.#clock  = clock
        this.#errors = errors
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

    /** Of the timeout of `shutdown()`, in milliseconds. Negative once it is over. */
    get timeLeft () {
        return this.#deadline - this.#clock.now()
    }

    /** Aborts when the leaders and the schedules must stop. */
    get leadersSignal () {
        return (this.#leaders ??= new realm.AbortController()).signal
    }

    /** Why calls fail once the manager is closed. */
    error = () => this.#isRequested ? this.#errors.shutDown() : this.#errors.managerClosed()

    /**
     * Refuses all calls, and closes when the holds have ended or `limit` milliseconds are over.
     * @param {Connection | undefined} connection undefined before the manager's first call
     * @param {number} limit
     */
    close (connection, limit) {
        return this.#begin(connection, () => this.#close(connection, limit))
    }

    /**
     * Serves locks until the present work has ended or `limit` milliseconds are over, and closes.
     * @param {Connection | undefined} connection undefined before the manager's first call
     * @param {number} limit
     */
    finish (connection, limit) {
        this.#isRequested = true
        return this.#begin(connection, () => connection === undefined ? this.#close(connection, limit) : this.#finish(connection, limit))
    }

    /**
     * Waits for the present holds and requests, as `finish()` does, but the manager goes on serving.
     * @param {Connection | undefined} connection undefined before the manager's first call
     * @param {Set<unknown>} [exempt] names to leave out. Only a wait for all names warns if it takes long
     */
    async presentHolds (connection, exempt) {
        if (connection === undefined)
            return
        const work = new Work(), { sessions } = connection, stopWarning = exempt ? undefined : warnIfSlow(() => sessions.all())
        // Calls that wait for the opening become requests at its end.
        await connection.earlyCallsGone()
        sessions.endShortcut()
        for (const session of sessions.all().filter(({ name }) => !exempt?.has(name)))
            work.addSession(session)
        if (!work.isIdle)
            await work.finish()
        stopWarning?.()
    }

    /**
     * @param {Connection | undefined} connection
     * @param {() => Promise<void>} end
     */
    #begin (connection, end) {
        if (this.isServing) {
            this.#end = end()
            this.#leaders?.abort(this.#errors.managerClosed())
            connection?.flushEvents()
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
        this.#deadline = clock.now() + limit
        const finished = work.finish(), stopWarning = warnIfSlow(() => sessions.all())
        if (!work.isIdle)
            await within(finished, limit, clock)
        const written = this.lastWrites?.(), left = this.timeLeft
        if (written !== undefined && left > 0)
            await within(written, Math.min(LAST_WRITES, left))
        await this.#close(connection, this.timeLeft, () => {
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
