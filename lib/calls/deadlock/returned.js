// @ts-check
"use strict"

/*
 * One of the two rules of `detectDeadlocks`. A flow is a chain of asynchronous code, linked by promises, and a step is one callback or microtask. A suspect
 * is a call that waits for a lock that its own flow holds.
 *
 * This rule is for a suspect whose promise an async function returns without `await`. The function's promise then begins to wait for the call only in a
 * later step. A background task that the holder has started, but does not await, can also wait in a later step. So the order of steps, by which
 * awaited.js judges, cannot tell the deadlock from the harmless task. This rule reads the wait-for graph of the holder's pending promises instead.
 * It rejects the newest suspect if all of these hold:
 *
 * - The holder is a function of withLock() or request() that has no access to its lock, and so cannot release it early: see `Detector.section()`.
 * - The hold has no time limit, and the suspect has no `signal`. Otherwise the wait may end without the holder. The rule ignores that a later steal or
 *   close() could end the wait too.
 * - Every timer or socket that the holder's flow has started has ended, except for the handles of stdout and stderr.
 *   awaited.js makes no such exception, because it does not know whether other code can release the lock.
 * - The function's result and all its pending promises wait only for each other and for suspects. A promise that is older than the function, or that
 *   other code can settle, may let the function go on.
 */

const flows = require("./flows.js")
const { kindOf, traceCreation } = require("./promise-kinds.js")

/** @typedef {import("./calls.js").Suspect} Suspect */
/** @typedef {import("./flows.js").AnyCall} AnyCall */
/** @typedef {import("./promise-kinds.js").Pending} Pending */

/**
 * A function is no longer watched once it has created more than this many promises. Each promise needs a stack trace, which is slow to capture and keeps
 * the objects of its frames alive.
 */
const MAX_PROMISES = 1000
/** The built-in `Promise`, even if the program has replaced the global one. */
const NativePromise = /** @type {PromiseConstructor} */ ((async () => {})().constructor)

/** @type {WeakMap<AnyCall, Section>} by the call that holds the lock */
const sections = new WeakMap()
/** @type {Map<number, Set<Section>>} by the async id of a pending promise. Under nested locks, a promise is in several sections. */
const watchers = new Map()
/** @type {Set<Section>} the sections with a suspect that have changed since their last verdict */
const due = new Set()
/**
 * @type {number | undefined} the async id of the promise whose step has just begun, until that step creates a promise. A promise that was resolved with a
 *     thenable gets a step in which the engine calls the thenable's then(). So if the step's first new promise waits for another one, `promiseCreated()`
 *     records the adopter as waiting for it too. After an ordinary step the adopter is resolved, which removes that record.
 */
let adopter

/** A critical section: one run of the function of withLock() or request(), and the promises that it has created and that are still pending. */
class Section {
    isWatched = true
    /** @type {number | undefined} the async id of the promise that the function has returned */
    result
    /** @type {Suspect[]} oldest first */
    #suspects = []
    /** @type {Map<number, Pending>} by async id */
    #promises = new Map()
    #created = 0

    /** @param {Suspect} suspect */
    addSuspect (suspect) {
        this.#suspects.push(suspect)
        this.changed()
    }

    /**
     * @param {number} id
     * @param {Pending} promise
     */
    addPromise (id, promise) {
        if (++this.#created > MAX_PROMISES)
            return this.stop()
        this.#promises.set(id, promise)
        watchers.set(id, (watchers.get(id) ?? new Set()).add(this))
        this.changed()
    }

    /** @param {number} id */
    removePromise (id) {
        this.#promises.delete(id)
        this.changed()
    }

    changed () {
        if (this.#suspects.length > 0)
            due.add(this)
    }

    stop () {
        this.isWatched = false
        for (const id of this.#promises.keys())
            if (watchers.get(id)?.delete(this) && watchers.get(id)?.size === 0)
                watchers.delete(id)
        this.#promises.clear()
        this.#suspects = []
    }

    /** Rejects only the newest suspect, because the function may have started the others without waiting for them. The microtask queue must be empty. */
    judge () {
        this.#suspects = this.#suspects.filter(({ isOpen }) => isOpen)
        const newest = this.#suspects.at(-1)
        if (newest !== undefined && newest.owner.resources === newest.owner.outputs && this.#isStuck())
            newest.reject()
    }

    /** Whether the function cannot go on before a suspect settles. */
    #isStuck () {
        const calls = new Set(this.#suspects.map(({ call }) => call.promiseId))
        /** Whether only a suspect or the function itself can settle the promise. @param {number} id */
        const isClosed = (id) => {
            const promise = this.#promises.get(id)
            return calls.has(id) || promise !== undefined && kindOf(promise) !== "open"
        }
        const promises = [ ...this.#promises ].filter(([ id ]) => !calls.has(id)).map(([ , promise ]) => promise)
        if (this.result === undefined || !isClosed(this.result) || !promises.every(({ target }) => target === undefined || isClosed(target)))
            return false
        // `kindOf()` also says "function" for the promise of a native addon or of import(), which outside code settles. A real async function
        // that is pending is suspended at exactly one `await`. So if the two counts differ, the function may not be stuck.
        const kinds = promises.map(kindOf)
        return kinds.filter((kind) => kind === "await").length === kinds.filter((kind) => kind === "function").length
    }
}

/**
 * Runs the function of withLock() or request(), and watches its promises. It does so only if the promise of a lock call has resumed the running step and
 * that call is the flow's innermost. Otherwise `flow.call` might be an outer call, and not the one that this function belongs to.
 * @param {() => unknown} fn
 */
function watch (fn) {
    const flow = flows.current()
    if (flow === undefined || flow.call !== flows.resumingCall())
        return fn()
    const section = new Section()
    sections.set(flow.call, section)
    const result = flows.runAs({ ...flow, section }, () => {
        const returned = fn()
        // The caller's `await` would begin with this `Promise.resolve()`. It is done here so that the section sees the promises that it causes:
        // if the function returns a thenable, its then() decides what the caller waits for.
        return Object(returned) === returned ? NativePromise.resolve(returned) : returned
    })
    section.result = flows.idOf(result)
    return result
}

/** @param {Suspect} suspect */
function add (suspect) {
    const section = sections.get(suspect.owner)
    if (section?.isWatched && !suspect.call.hasSignal && !suspect.holder.hasLimit)
        section.addSuspect(suspect)
}

/** @type {import("./flows.js").Listener["promiseCreated"]} */
function promiseCreated (id, trigger, flow, hook) {
    const running = flows.runningId(), target = trigger === running ? undefined : trigger
    let trace
    for (let each = flow; each !== undefined; each = each.outer) {
        if (!each.section?.isWatched)
            continue
        trace ??= traceCreation(hook)
        each.section.addPromise(id, { trace, target })
        if (adopter === running && target !== undefined)
            each.section.addPromise(adopter, { trace, target, isResolved: true })
    }
    adopter = undefined
}

/** @param {number} id of a promise that has been resolved, or whose step begins because the promise that it awaited has settled */
function promiseResolved (id) {
    for (const section of watchers.get(id) ?? [])
        section.removePromise(id)
    watchers.delete(id)
}

/** @param {number} id */
function stepBegins (id) {
    promiseResolved(id)
    adopter = id
}

/** @param {import("./flows.js").Flow | undefined} flow */
function resourceEnded (flow) {
    for (let each = flow; each !== undefined; each = each.outer)
        sections.get(each.call)?.changed()
}

function judge () {
    for (const section of [ ...due ]) {
        due.delete(section)
        section.judge()
    }
}

/** @param {AnyCall} call */
const forget = (call) => sections.get(call)?.stop()
const isDue = () => due.size > 0

module.exports = { Section, add, forget, isDue, judge, promiseCreated, promiseResolved, resourceEnded, stepBegins, watch }
