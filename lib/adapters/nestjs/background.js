// @ts-check
"use strict"

const { LockManager, MutexError } = require("../../../index.js")

/** @typedef {{ error: (message: string, stack?: string) => void, warn: (message: string) => void }} Log */

/** The pause after a leader has thrown, in milliseconds. It doubles from the first to the longest, and starts anew after a longer run. */
const FIRST_PAUSE = 1000, LONGEST_PAUSE = 30_000
/** How long `stop()` waits before it says for what, in milliseconds. */
const SLOW_STOP = 10_000

/** Names a method of `LockManager`, see `Shutdown.stopJobs()`. */
const STOP_JOBS = Symbol.for("ipc-mutex: stop jobs")

/**
 * The jobs and leaders of one manager. They must end while the application still has its database, but `shutdown()` would also refuse the
 * requests that are yet to come.
 */
class Background {
    #locks
    #log
    #isStopped = false
    /** @type {Map<Promise<unknown>, string>} the calls of `@Leader` methods, with their names */
    #campaigns = new Map()
    /** @type {Set<() => void>} ends the pauses of the campaigns */
    #onStop = new Set()

    /**
     * @param {import("../../../index.js").LockManager} locks
     * @param {Log} log
     */
    constructor (locks, log) {
        this.#locks = locks
        this.#log   = log
    }

    /**
     * @param {string} name
     * @param {() => Promise<unknown>} call
     */
    async #track (name, call) {
        const running = call()
        this.#campaigns.set(running, name)
        try {
            return await running
        }
        finally {
            this.#campaigns.delete(running)
        }
    }

    /**
     * Calls a `@Leader` method until it returns. Otherwise one error in each process would leave the fleet without a leader. Never rejects.
     * @param {string} name
     * @param {() => Promise<unknown>} call
     */
    async campaign (name, call) {
        for (let pause = FIRST_PAUSE; !this.#isStopped; pause = Math.min(2 * pause, LONGEST_PAUSE)) {
            const begun = performance.now()
            try {
                return void await this.#track(name, async () => await call())
            }
            catch (/** @type {any} */ error) {
                if (performance.now() - begun > LONGEST_PAUSE)
                    pause = FIRST_PAUSE
                const next = this.#isStopped ? "" : `, and tries again in ${pause / 1000} s`
                this.#log.error(`@Leader(${JSON.stringify(name)}) failed${next}: ${error?.message ?? error}`, error?.stack)
            }
            if (!this.#isStopped)
                await this.#sleep(pause)
        }
    }

    /** @param {number} milliseconds */
    #sleep (milliseconds) {
        return new Promise((resolve) => {
            const wake = () => {
                clearTimeout(timer)
                this.#onStop.delete(wake)
                resolve(undefined)
            }
            const timer = setTimeout(wake, milliseconds)
            this.#onStop.add(wake)
        })
    }

    /** Ends the terms, refuses new jobs and leaders, and waits for the running ones. */
    async stop () {
        this.#isStopped = true
        this.#onStop.forEach((stop) => stop())
        const locks = this.#locks, reason = new MutexError("ERR_CLOSED", "the application is shutting down")
        /** @type {ReadonlyMap<Promise<unknown>, string>} a test's mock has none */
        const jobs = locks instanceof LockManager ? /** @type {any} */ (locks)[STOP_JOBS](reason) : new Map()
        const names = () => [ ...new Set([ ...this.#campaigns.values(), ...jobs.values() ]) ].slice(0, 10).map((name) => JSON.stringify(name)).join(", ")
        const timer = setTimeout(() => this.#log.warn(`the shutdown has waited ${SLOW_STOP / 1000} s for the jobs and leaders ${names()}`), SLOW_STOP)
        await Promise.allSettled([ ...this.#campaigns.keys(), ...jobs.keys() ])
        clearTimeout(timer)
    }
}

module.exports = { Background }
