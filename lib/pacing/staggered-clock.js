// @ts-check
"use strict"

const { REAL_TIME } = require("../host/clock.js")
const { Line } = require("../host/line.js")
const { clearTimeout, now, setImmediate } = require("../host/timing.js")

/**
 * One turn of the event loop runs up to `CALLS_PER_TURN` expired timers, or `CALLS_PER_MILLISECOND` for each millisecond that they waited for the turn, if that
 * is more. A busy application has long turns, so a fixed number would delay the last timers by seconds.
 */
const CALLS_PER_TURN = 250, CALLS_PER_MILLISECOND = 10

/**
 * A clock with real time, whose timers are spread over several turns of the event loop if many expire together.
 * Node.js would run them all in one turn, and handle no I/O meanwhile.
 * A timer that has expired can no longer be cleared.
 */
class StaggeredClock {
    now = now
    clearTimeout = clearTimeout
    #expired = new Line()

    /**
     * @param {(argument?: any) => void} call
     * @param {number} delay in milliseconds
     */
    setTimeout (call, delay) {
        return REAL_TIME.setTimeout(this.#onExpiry, delay, call)
    }

    /** @param {() => void} call */
    #onExpiry = (call) => {
        if (this.#expired.length === 0)
            this.#planTurn()
        this.#expired.push(call)
    }

    #planTurn () {
        const begun = now()
        setImmediate(() => this.#callSome(Math.max(CALLS_PER_TURN, CALLS_PER_MILLISECOND * (now() - begun))))
    }

    /** @param {number} most */
    #callSome (most) {
        for (let count = Math.min(most, this.#expired.length); count > 0; count--)
            /** @type {() => void} */ (this.#expired.shift())()
        if (this.#expired.length > 0)
            this.#planTurn()
    }
}

module.exports = { StaggeredClock }
