// @ts-check
"use strict"

/**
 * Withdraws the requests of one call together. They take it as their `signal`, and aborts.js uses it as that signal's watch.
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
     * Unlike `instanceof`, this runs no trap of a user's proxy.
     * @param {object} signal
     */
    static is (signal) {
        return #requests in signal
    }

    /** @param {unknown} reason only the first counts */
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
