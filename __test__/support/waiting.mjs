// Bounded waiting for something that can be observed.
import { setTimeout as sleep } from "node:timers/promises"

/**
 * Polls `condition` until it gives something truthy, and resolves with that.
 *
 * A failed assertion ends the wait, also if another error wraps it. Any other error counts as "not yet", because a server may be restarting;
 * the last one is the `cause` of the failure. The last poll begins when the time is over: what has happened by then is seen, also after a
 * moment in which the whole machine stood still.
 *
 * @param {() => unknown} condition may be asynchronous
 * @param {object} [options]
 * @param {number} [options.timeout] milliseconds until it fails, 30,000 by default
 * @param {number} [options.every] milliseconds between two polls, 20 by default
 * @param {boolean} [options.backOff] for a dear poll of a state that lasts: the pause grows to a fifth of the time so far, and at most to a second
 * @param {string | (() => string)} [options.what] what is waited for, for the message
 * @param {() => boolean | string} [options.hopeless] when truthy (or a reason), waiting ends at once
 * @param {boolean} [options.retryAssertions] a failed assertion counts as "not yet" too
 */
export async function waitFor (condition, { timeout = 30_000, every = 20, backOff = false, what = "a condition", hopeless, retryAssertions = false } = {}) {
    const begun = performance.now(), deadline = begun + timeout
    let cause
    for (;;) {
        const last = performance.now() >= deadline
        try {
            cause = undefined
            const result = await condition()
            if (result)
                return result
        }
        catch (error) {
            if (!retryAssertions && hasFailedAssertion(error))
                throw error
            cause = error
        }
        const reason = hopeless?.()
        if (reason || last) {
            const wanted = typeof what === "function" ? what() : what
            throw new Error(`waited for ${wanted}: ${reason ? (reason === true ? "hopeless" : reason) : `not within ${timeout} ms`}`, { cause })
        }
        const now = performance.now()
        await sleep(backOff ? Math.max(every, Math.min((now - begun) / 5, 1000, deadline - now)) : every)
    }
}

/** Whether `error` is a failed assertion, or has one as its cause, in its list of errors or as a suppressed error. */
function hasFailedAssertion (error) {
    const errors = new Set([ error ])
    for (const each of errors)
        for (const inner of [ each?.cause, each?.errors, each?.error, each?.suppressed ].flat())
            errors.add(inner)
    return [ ...errors ].some((each) => each?.code === "ERR_ASSERTION")
}

/** Blocks the event loop, as a computation would, but without using a processor. */
export function standStill (milliseconds) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, milliseconds)
}
