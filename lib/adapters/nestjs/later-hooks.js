// @ts-check
"use strict"

/*
 * A provider may run a loop under a lock, and stop it in an `onApplicationShutdown` that NestJS calls only after our wait for that loop.
 * A call does not show who made it, and to stop waiting would close the database under every other long call. So a wait that lasts too long calls the
 * hooks of the providers that use locks ahead of their turn, and goes on. NestJS later gets the result of that one call.
 * Such a hook may close a database too. So it runs after 10 s only if all remaining calls began with the application, and otherwise after a minute.
 *
 * A loop may also end when its source closes, such as a broker. Nothing tells a source from a database, so the hooks of sources run ahead only for
 * calls that began with the application, after a minute, and after all other calls.
 */

const { isObject } = require("./arguments.js")

/** @typedef {(signal?: string) => Promise<unknown>} Hook */
/** @typedef {{ instance: unknown, isSource: boolean }} Owner a source uses no locks itself */

const KEY = "onApplicationShutdown"

/**
 * Whether the object has accepted the hook. A read-only proxy may throw instead of refusing.
 * @param {object} instance
 * @param {Hook} value
 */
function replaceHook (instance, value) {
    try {
        return Reflect.defineProperty(instance, KEY, { value, configurable: true, writable: true })
    }
    catch {
        return false
    }
}

/** The `onApplicationShutdown` hooks that may be what ends a call under a lock. */
class LaterHooks {
    #steps
    /** @type {Map<object, PropertyDescriptor | undefined>} what the objects had as their own property */
    #replaced = new Map()

    /** @param {Owner[][]} steps the objects with such hooks, in the order of their shutdown; those of one step shut down together */
    constructor (steps) {
        this.#steps = steps.map((owners) => owners.flatMap(({ instance, isSource }) => this.#take(instance).map((hook) => ({ hook, isSource }))))
    }

    /**
     * Replaces the hook of an object by one that runs once.
     * @param {any} instance
     * @returns {Hook[]} empty if the object has no hook, is read-only, or was taken before
     */
    #take (instance) {
        const hook = isObject(instance) ? instance[KEY] : undefined
        if (typeof hook !== "function" || this.#replaced.has(instance))
            return []
        const own = Object.getOwnPropertyDescriptor(instance, KEY), run = async (/** @type {string | undefined} */ signal) => await hook.call(instance, signal)
        /** @type {Promise<unknown> | undefined} */
        let result
        /** @type {Hook} */
        const value = (signal) => result ??= run(signal)
        if (!replaceHook(instance, value))
            return []
        this.#replaced.set(instance, own)
        return [ value ]
    }

    /** Gives the objects their own hooks back. One of `useValue` may serve another application, and a test may ask its spy. */
    restore () {
        for (const [ instance, own ] of this.#replaced)
            if (own === undefined)
                Reflect.deleteProperty(instance, KEY)
            else
                Reflect.defineProperty(instance, KEY, own)
        this.#replaced.clear()
    }

    /**
     * Calls the hooks that have not run, until `wait` has ended. NestJS hears of their errors at their turn.
     * @param {Promise<unknown>} wait
     * @param {{ signal: string | undefined, withSources: boolean }} options
     */
    async runDuring (wait, { signal, withSources }) {
        const ended = wait.then(() => true)
        const steps = this.#steps.map((step) => step.filter(({ isSource }) => withSources || !isSource).map(({ hook }) => hook))
        for (const hooks of steps.filter((step) => step.length > 0)) {
            // The end of a call reaches the wait some microtasks later.
            const done = Promise.allSettled(hooks.map((hook) => hook(signal))).then(() => new Promise((resolve) => setImmediate(resolve, false)))
            if (await Promise.race([ ended, done ]))
                return
        }
    }
}

module.exports = { LaterHooks }
