// @ts-check
"use strict"

/*
 * The pending promises of one function under withLock(), for the option `detectDeadlocks`.
 *
 * Async hooks do not show which function an `await` belongs to, so the chain from a nested call to the holder cannot be followed. Instead, this
 * rules out every other way to go on: the holder is stuck if all that it has started waits only for each other and for the nested calls.
 * A promise that other code can settle, such as one of `new Promise()`, differs from that of an async function only by the stack of its creation.
 */

const { dirname, join } = require("node:path")

/**
 * @typedef {object} Pending
 * @property {Error} trace of its creation
 * @property {number} [target] the async id of the promise that it waits for
 * @property {boolean} [isResolved] whether it was resolved with a thenable, which may be `target`
 * @property {boolean} [isFirst] whether it is the holder's first promise
 */

/** An ES module of esbuild has no `__dirname`. */
const FOLDER = dirname(__filename)
const WITH_LOCK = join(FOLDER, "with-lock.js"), WEB_LOCKS = join(FOLDER, "../manager/web-locks.js")
const HOOKS = /^node:internal\/(async|promise)_hooks$/, TASK_QUEUES = "node:internal/process/task_queues"
/** Only their arguments settle the promises of these functions. */
const COMBINATORS = [ "all", "allSettled", "any", "race" ]
/** Until the promise of such a call settles, an async generator is at an await, like a function. */
const GENERATOR_METHODS = [ "next", "return", "throw" ]
/** Up to five frames of the hooks, the creator of a promise, and its caller. */
const MAX_FRAMES = 7
/** A holder that has created more promises is no longer watched. A trace is slow to capture, and keeps the objects of its frames alive. */
const MAX_PROMISES = 1000

/** @type {Map<number, Set<PendingPromises>>} by async id. Under nested locks, a promise has several holders. */
const watchers = new Map()

/**
 * @param {Function} hook the running hook `init`
 * @returns {Error}
 */
function traceCreation (hook) {
    const { stackTraceLimit } = Error, trace = /** @type {Error} */ ({})
    // An assignment throws if `Error` is frozen, and an exception in a hook ends the process.
    Reflect.set(Error, "stackTraceLimit", MAX_FRAMES)
    Error.captureStackTrace(trace, hook)
    Reflect.set(Error, "stackTraceLimit", stackTraceLimit)
    return trace
}

/**
 * @param {Error} trace
 * @returns {NodeJS.CallSite[]} from the creator outwards; none if the stack cannot be read. A built-in function has no file name
 */
function framesOf (trace) {
    const { value, writable = false } = Object.getOwnPropertyDescriptor(Error, "prepareStackTrace") ?? { writable: true }
    if (!writable || !Reflect.set(Error, "prepareStackTrace", (/** @type {Error} */ _, /** @type {unknown} */ frames) => frames))
        return []
    const { stack } = trace
    Error.prepareStackTrace = value
    return Array.isArray(stack) ? stack.filter((frame) => !HOOKS.test(frame.getFileName())) : []
}

/**
 * Whether withLock() or request() has created the promise. Both keep the lock until their function ends.
 * @param {Error} trace
 */
const isOfWithLock = (trace) => [ WITH_LOCK, WEB_LOCKS ].includes(framesOf(trace)[0]?.getFileName() ?? "")

/**
 * @param {Pending} promise
 * @returns {"function" | "await" | "derived" | "open"} other promises settle a derived promise, and any code may settle an open one
 */
function kindOf ({ trace, target, isResolved, isFirst }) {
    const [ creator, caller ] = framesOf(trace)
    const name = creator?.getFunctionName() ?? "", callerFile = caller?.getFileName()
    if (creator?.getFileName())
        return isResolved ? "open" : target === undefined ? "function" : "await"
    // The engine itself calls then() of a native promise. Any other thenable has a frame of its own.
    if (isResolved)
        return name === "then" && (!caller || caller.getFunctionName() === "runMicrotasks" || callerFile === TASK_QUEUES) ? "derived" : "open"
    if (GENERATOR_METHODS.includes(name))
        return "function"
    // The first promise of untilLost() is the holder's own. A later one also settles when an inner lock is lost.
    return name === "then" || COMBINATORS.includes(name) || isFirst && callerFile === WITH_LOCK ? "derived" : "open"
}

class PendingPromises {
    /** @type {Map<number, Pending>} by async id */
    #promises = new Map()
    #created = 0
    isWatching = true

    /** @param {number} id of a promise that has settled, or whose wait is over */
    static remove (id) {
        for (const watcher of watchers.get(id) ?? [])
            watcher.#promises.delete(id)
        watchers.delete(id)
    }

    /**
     * @param {number} id
     * @param {Pending} promise
     */
    add (id, promise) {
        if (++this.#created > MAX_PROMISES)
            this.stop()
        if (!this.isWatching)
            return
        this.#promises.set(id, this.#created === 1 ? { ...promise, isFirst: true } : promise)
        watchers.set(id, (watchers.get(id) ?? new Set()).add(this))
    }

    stop () {
        this.isWatching = false
        for (const id of this.#promises.keys())
            if (watchers.get(id)?.delete(this) && watchers.get(id)?.size === 0)
                watchers.delete(id)
        this.#promises.clear()
    }

    /**
     * Whether the holder cannot go on before one of `calls` settles. The microtask queue must be empty.
     * @param {Set<number>} calls async ids of promises
     */
    waitOnlyFor (calls) {
        const promises = [ ...this.#promises ].filter(([ id ]) => !calls.has(id)).map(([ , promise ]) => promise)
        const isClosed = (/** @type {Pending | undefined} */ promise) => promise !== undefined && kindOf(promise) !== "open"
        if (!promises.every(({ target }) => target === undefined || calls.has(target) || isClosed(this.#promises.get(target))))
            return false
        // The promise of an addon or of import() looks like that of a function. But each true function is at one await, and so is withLock().
        const kinds = promises.map(kindOf)
        return kinds.filter((kind) => kind === "await").length === kinds.filter((kind) => kind === "function").length + 1
    }
}

module.exports = { PendingPromises, isOfWithLock, traceCreation }
