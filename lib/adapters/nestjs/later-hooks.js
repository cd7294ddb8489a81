// @ts-check
"use strict"

/*
 * Calls the `onApplicationShutdown` hooks of providers ahead of their turn, so that the shutdown does not hang.
 *
 * LocksModule's shutdown waits for the calls that run under locks. A provider may run an endless loop under a lock, and stop it in a hook that NestJS
 * calls only after that wait. The module cannot tell which provider made a call, and giving up the wait would let the database close under every
 * other long call. So a wait that lasts too long calls the hooks of the providers that use locks, and keeps waiting. Each hook still runs only once:
 * at its turn, NestJS gets the result of the early call.
 *
 * Such a hook may close a database too. So it runs after 10 s only if all remaining calls have been running since the application's start,
 * as loops do. Otherwise it runs after a minute.
 *
 * A loop may also end when its source closes: a provider that it depends on, such as a message broker. A source looks the same as a database.
 * So the hooks of sources run early only after a minute, and only if all other calls have ended while a call from the application's start still runs.
 */

const { isObject } = require("./arguments.js")

/** @typedef {(signal?: string) => Promise<unknown>} Hook */
/** @typedef {{ instance: unknown, isSource: boolean }} Owner an object that may have a hook. `isSource` means that it uses no locks itself */

const KEY = "onApplicationShutdown"

/**
 * Sets the object's hook to `value`, and returns whether that worked. A read-only proxy may throw instead of refusing.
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
    /** @type {Map<object, PropertyDescriptor | undefined>} each object's own property before its hook was replaced; undefined if the hook was inherited */
    #replaced = new Map()

    /** @param {Owner[][]} steps the objects with such hooks, in the order of their shutdown; those of one step shut down together */
    constructor (steps) {
        this.#steps = steps.map((owners) => owners.flatMap(({ instance, isSource }) => this.#take(instance).map((hook) => ({ hook, isSource }))))
    }

    /**
     * Replaces the hook of an object by one that runs once.
     * @param {any} instance
     * @returns {Hook[]} the new hook; empty if the object has no hook, is read-only, or has had its hook replaced already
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

    /** Puts the original hooks back. An object of `useValue` may also serve another application, and a test may inspect a spy that it has set as the hook. */
    restore () {
        for (const [ instance, own ] of this.#replaced)
            if (own === undefined)
                Reflect.deleteProperty(instance, KEY)
            else
                Reflect.defineProperty(instance, KEY, own)
        this.#replaced.clear()
    }

    /**
     * Calls the hooks step by step, and stops when `wait` resolves. A hook's error is ignored here; NestJS gets it when it calls that hook itself.
     * @param {Promise<unknown>} wait
     * @param {{ signal: string | undefined, withSources: boolean }} options
     */
    async runDuring (wait, { signal, withSources }) {
        const ended = wait.then(() => true)
        const steps = this.#steps.map((step) => step.filter(({ isSource }) => withSources || !isSource).map(({ hook }) => hook))
        for (const hooks of steps.filter((step) => step.length > 0)) {
            // If a hook has ended the last call, `wait` resolves some microtasks later. `setImmediate()` allows for that before the next step's hooks run.
            const done = Promise.allSettled(hooks.map((hook) => hook(signal))).then(() => new Promise((resolve) => setImmediate(resolve, false)))
            if (await Promise.race([ ended, done ]))
                return
        }
    }
}

module.exports = { LaterHooks }
