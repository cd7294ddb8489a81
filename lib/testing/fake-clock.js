// @ts-check
"use strict"

const real = require("../host/timing.js")

/** @typedef {{ cancel: () => void, unref: () => void }} Timer */

/** The clock of a test server with `fakeTimers`. It looks up the global timers and `Date` at each use, because a test may fake or restore them at any time. */
class FakeClock {
    /** The milliseconds by which the timers have run ahead of `Date`. That happens if a test fakes the timers but leaves `Date` real. */
    #lead = 0

    now () {
        // eslint-disable-next-line no-restricted-properties -- every test runner can fake this clock
        return Date.now() + this.#lead
    }

    /**
     * @param {(argument: any) => void} call
     * @param {number} delay in milliseconds
     * @param {unknown} [argument]
     * @returns {Timer}
     */
    setTimeout (call, delay, argument) {
        // A timer without a delay is a real one, because it must fire without waiting for the test to advance its fake clock.
        const { setTimeout, clearTimeout } = delay > 0 ? globalThis : real
        const due = this.now() + delay
        let isPending = true
        const timer = setTimeout(() => {
            if (!isPending)
                return
            isPending = false
            this.#lead += Math.max(0, due - this.now())
            call(argument)
        }, delay)
        return {
            unref: () => void timer.unref?.(),
            cancel () {
                // Under node:test's fake timers, clearing a timer that has fired or was reset removes another timer instead.
                // So the timer is cleared only while it is pending, and while the timers that made it are still installed.
                if (isPending && [ globalThis.clearTimeout, real.clearTimeout ].includes(clearTimeout))
                    clearTimeout(timer)
                isPending = false
            }
        }
    }

    /** @param {Timer | undefined} timer */
    clearTimeout (timer) {
        timer?.cancel()
    }
}

module.exports = { FakeClock }
