// @ts-check
"use strict"

/**
 * A cheap internal substitute for an `AbortController` and its signal, which cancels the lock requests of one call together. The requests take it as their
 * `signal`. For a real signal, aborts.js keeps the requests and listeners in a `Watch`; this class has the same methods, and serves as its own `Watch`.
 * An `AbortSignal` with a listener would cost more than the requests themselves. Users never see this object.
 */
class Withdrawal {
    aborted = false
    /** @type {unknown} */
    reason
    /** @type {((requests: object[], reason: unknown) => void) | undefined} */
    withdrawAll
    /** @type {Set<object>} */
    #requests = new Set()
    /** @type {Set<(reason: unknown) => void> | undefined} */
    #listeners

    /**
     * Whether `signal` is a `Withdrawal`. A user's signal may be a proxy, and unlike `instanceof`, this test runs none of its traps.
     * @param {object} signal
     */
    static is (signal) {
        return #requests in signal
    }

    /** @param {unknown} reason ignored after the first call */
    abort (reason) {
        if (this.aborted)
            return
        this.aborted = true
        this.reason = reason
        this.withdrawAll?.([ ...this.#requests ], reason)
        for (const listener of [ ...this.#listeners ?? [] ])
            listener(reason)
    }

    /** @param {object} request */
    add (request) {
        this.#requests.add(request)
    }

    /** @param {object} request */
    delete (request) {
        this.#requests.delete(request)
    }

    /** @param {(reason: unknown) => void} listener */
    listen (listener) {
        (this.#listeners ??= new Set()).add(listener)
    }

    /** @param {(reason: unknown) => void} listener */
    unlisten (listener) {
        this.#listeners?.delete(listener)
    }
}

module.exports = { Withdrawal }
