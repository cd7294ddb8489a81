// @ts-check
"use strict"

const { Line } = require("../host/line.js")
const { clearTimeout, now, setImmediate, setTimeout } = require("../host/timing.js")

const CALLS_PER_TURN = 250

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
        return setTimeout(this.#onExpiry, delay, call)
    }

    /** @param {() => void} call */
    #onExpiry = (call) => {
        if (this.#expired.length === 0)
            setImmediate(this.#callSome)
        this.#expired.push(call)
    }

    #callSome = () => {
        for (let count = Math.min(CALLS_PER_TURN, this.#expired.length); count > 0; count--)
            /** @type {() => void} */ (this.#expired.shift())()
        if (this.#expired.length > 0)
            setImmediate(this.#callSome)
    }
}

module.exports = { StaggeredClock }
