// A job waits one second for its record. An overloaded machine can take longer, so tests decide when that second is over.
import { REAL_TIME } from "../../lib/host/clock.js"

const WAIT = 1000

/**
 * @param {object} [t] the test at whose end the waits are timed again
 * @param {number} [length] in milliseconds, to hold other waits instead
 * @returns {Array<() => void>} fills with a function for each wait, which ends it
 */
export function holdWaits (t, length = WAIT) {
    const { setTimeout } = REAL_TIME, waits = []
    REAL_TIME.setTimeout = (call, delay, argument) => {
        if (delay !== length)
            return setTimeout(call, delay, argument)
        waits.push(call)
        return setTimeout(call, 600_000, argument).unref()
    }
    t?.after(() => { REAL_TIME.setTimeout = setTimeout })
    return waits
}
