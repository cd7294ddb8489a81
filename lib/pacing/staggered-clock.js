// @ts-check
"use strict"

const { REAL_TIME } = require("../host/clock.js")
const { Line } = require("../host/line.js")
const { clearTimeout, now, setImmediate } = require("../host/timing.js")

/** A turn makes more calls after a long turn, or a busy application would delay the last ones by seconds. */
const CALLS_PER_TURN = 250, CALLS_PER_MILLISECOND = 10

/**
 * Real time, but timers that expire together are spread over several turns of the event loop. Node.js would run them all before any I/O.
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
