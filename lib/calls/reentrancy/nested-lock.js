// @ts-check
"use strict"

/*
 * The lock objects that the function of a nested `withLock()` receives with the option `reentrant`. They pass on the signals, the token and `extend()` of
 * the outer call that really holds the lock, but cannot release that lock.
 */

const { codeOf } = require("../../errors.js")
const aborts = require("../../core/aborts.js")
const { detached } = require("../../lock.js")

/**
 * The `Lock` or `LockSet` of an outer call, which has really acquired its locks.
 * @typedef {object} Grant
 * @property {AbortSignal} signal
 * @property {AbortSignal} [stopping] a subclass's own handle may lack it
 * @property {bigint} [token]
 * @property {Map<string, bigint>} [tokens]
 * @property {(ms: unknown) => Promise<void>} extend
 */

class NestedHandle {
    #grants
    /** @type {AbortController | undefined} combines the signals if there are several grants */
    #controller
    /** @type {AbortController | undefined} the same for `stopping`, from its first read on */
    #stopping
    /** @type {Array<() => void>} */
    #unlisten = []

    /**
     * @param {Grant[]} grants
     * @param {boolean} isShared
     */
    constructor (grants, isShared) {
        this.#grants = [ ...new Set(grants) ]
        this.mode    = isShared ? "shared" : "exclusive"
        if (this.#grants.length > 1)
            this.#controller = this.#follow(this.#grants.map(({ signal }) => signal))
    }

    /**
     * Gives a controller that aborts with the first of some signals. Node.js would keep a signal of `AbortSignal.any()` for as long as it has a listener.
     * @param {AbortSignal[]} signals
     */
    #follow (signals) {
        const controller = new AbortController()
        this.#unlisten.push(...signals.map((signal) => aborts.listen(signal, (reason) => controller.abort(reason))))
        return controller
    }

    get signal () {
        // Reading a grant's `signal` checks whether its lock is lost, and aborts the signal if so. So all are read, even if the controller's is returned.
        const signals = this.#grants.map(({ signal }) => signal)
        return this.#controller?.signal ?? signals[0]
    }

    get stopping () {
        const signals = this.#grants.map((grant) => grant.stopping ?? grant.signal)
        return signals.length === 1 ? signals[0] : (this.#stopping ??= this.#follow(signals)).signal
    }

    get aborted () {
        return this.signal.aborted
    }

    /** @param {unknown} ms */
    async extend (ms) {
        if (!(#grants in Object(this)))
            throw detached("extend")
        await Promise.all(this.#grants.map((grant) => grant.extend(ms)))
    }

    /** Releases nothing. Like any other `release()`, it rejects if the lock was lost. */
    async release () {
        if (!(#grants in Object(this)))
            throw detached("release")
        const { reason } = this.signal
        if (codeOf(reason) === "ERR_LOCK_LOST")
            throw reason
    }

    [Symbol.asyncDispose] () {
        return this.release()
    }

    /** @param {NestedHandle} handle of a call that has ended */
    static retire (handle) {
        handle.#unlisten.forEach((unlisten) => unlisten())
    }
}

/**
 * @param {Grant} grant
 * @param {string} name
 */
const tokenOf = (grant, name) => grant.token ?? grant.tokens?.get(name)

/**
 * @param {Grant} grant
 * @param {boolean} isShared
 * @param {{ id: string, name: string }} lock
 */
const nestedLock = (grant, isShared, { id, name }) => Object.assign(new NestedHandle([ grant ], isShared), { id, name, token: tokenOf(grant, name) })

/**
 * @param {Grant[]} grants one for each name
 * @param {boolean} isShared
 * @param {string[]} names
 */
function nestedSet (grants, isShared, names) {
    const tokens = new Map(names.map((name, at) => [ name, tokenOf(grants[at], name) ]))
    const isFenced = ![ ...tokens.values() ].includes(undefined)
    return Object.assign(new NestedHandle(grants, isShared), { names: Object.freeze(names), tokens: isFenced ? tokens : undefined })
}

module.exports = { NestedHandle, nestedLock, nestedSet }
