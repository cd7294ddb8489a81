// @ts-check
"use strict"

/*
 * Tracks with async hooks which asynchronous flow holds which lock, for `detectDeadlocks`. A flow is a chain of code that is linked by promises. No other
 * file of the detector uses the hooks. This one only reports to a `Listener`; awaited.js and returned.js decide what is a deadlock.
 *
 * A flow becomes a holder when it goes on after `await mutex.acquire()`, or enters the function of withLock(). Code that only started that flow holds
 * nothing. The hook recognizes a future holder when a promise is created that waits for the lock call's promise. The new promise, and the promises that its
 * continuation creates, belong to the holding flow.
 *
 * Timers, immediates, sockets and the like do not belong to the flow that starts them, because nobody has to wait for them. So a lock call in their
 * callback is not suspected of a deadlock. But their callback may release the lock, so they are counted in `call.resources` until they end.
 * Node.js opens the handles of stdout and stderr at their first use, and they never end. They are also counted in `call.outputs`.
 *
 * A step is one callback of the event loop or one microtask, such as the code of an async function between two awaits.
 */

const asyncHooks = require("node:async_hooks")
const { opensOutput } = require("./promise-kinds.js")

/** @typedef {import("./calls.js").Call | import("./calls.js").Group} AnyCall */

/**
 * A linked list of the calls that a flow has awaited, innermost first.
 * @typedef {object} Flow
 * @property {AnyCall} call
 * @property {Flow} [outer]
 * @property {import("./returned.js").Section} [section] the function of withLock() or request() that runs under `call`, if returned.js watches it
 */

/**
 * What the hook reports. Each `id` is an async id; `trigger` is that of the promise that the new one waits for, or else that of the running step.
 * @typedef {object} Listener
 * @property {(id: number, trigger: number, flow: Flow | undefined, hook: Function) => void} promiseCreated `hook` is the running `init` hook, so that a
 *     stack trace can leave out its frames
 * @property {(id: number, trigger: number) => void} resourceCreated for promises and all other resources
 * @property {(id: number) => void} promiseResolved
 * @property {(id: number, flow: Flow | undefined) => void} stepBegins
 * @property {() => void} stepEnds
 * @property {(flow: Flow) => void} resourceEnded for a timer, socket or the like that `flow` has started
 */

/** The type of the async resources that this package creates itself (`Context` in host/notify.js). The hook ignores them. */
const OWN = "IPC_MUTEX"

/** @type {WeakMap<object, Flow | undefined>} by asynchronous resource */
const flows = new WeakMap()
/** @type {WeakMap<object, number>} the async ids of promises */
const ids = new WeakMap()
/** @type {Map<number, AnyCall>} by the async id of the caller's promise */
const calls = new Map()
/** @type {Map<number, Flow>} the flow that has started a timer, socket or the like, by that resource's async id */
const starters = new Map()
let isPaused = false
let newestId = 0, lastIdBeforeStep = 0

/** The flow of the running step. */
const current = () => flows.get(asyncHooks.executionAsyncResource())

/** The call whose promise has resumed the running step, if any. */
const resumingCall = () => calls.get(asyncHooks.triggerAsyncId())

/**
 * @param {Flow | undefined} flow
 * @param {AnyCall} call
 */
function includes (flow, call) {
    for (let each = flow; each !== undefined; each = each.outer)
        if (each.call === call)
            return true
    return false
}

/**
 * Removes the calls that hold no lock from the flow's list. Otherwise the list would grow without end in a loop that locks and releases.
 * @param {Flow | undefined} flow
 */
function pruned (flow) {
    const head = { outer: flow }
    for (let /** @type {{ outer?: Flow } | undefined} */ each = head; each !== undefined; each = each.outer)
        while (each.outer?.call.holders.length === 0)
            each.outer = each.outer.outer
    return head.outer
}

/**
 * @param {Flow} flow
 * @param {1 | -1} change
 * @param {"resources" | "outputs"} [counter]
 */
function countResource (flow, change, counter = "resources") {
    for (let /** @type {Flow | undefined} */ each = flow; each !== undefined; each = each.outer)
        each.call[counter] += change
}

/**
 * Makes each promise that waits for `promise` begin a flow that holds the locks of `call`.
 * @param {AnyCall} call
 * @param {Promise<unknown>} promise
 * @returns {boolean} false if the promise was created while the hook was off
 */
function follow (call, promise) {
    const id = ids.get(promise)
    if (id === undefined)
        return false
    call.promiseId = id
    calls.set(id, call)
    return true
}

/**
 * Runs `fn` as `flow`, which all promises that it creates inherit.
 * @template T
 * @param {Flow} flow
 * @param {() => T} fn
 * @returns {T}
 */
function runAs (flow, fn) {
    const resource = asyncHooks.executionAsyncResource(), previous = flows.get(resource)
    flows.set(resource, flow)
    try {
        return fn()
    }
    finally {
        flows.set(resource, previous)
    }
}

/** @param {Listener} listener */
function createHook (listener) {
    /** @type {(id: number, type: string, trigger: number, resource: object) => void} */
    const init = (id, type, trigger, resource) => {
        newestId = id
        if (type === "PROMISE")
            ids.set(resource, id)
        if (type === OWN || isPaused)
            return
        const flow = current()
        if (type === "PROMISE") {
            const call = calls.get(trigger)
            if (call !== undefined && !includes(flow, call))
                flows.set(resource, { call, outer: pruned(flow) })
            else if (flow !== undefined)
                flows.set(resource, flow)
            listener.promiseCreated(id, trigger, flow, init)
        }
        else if (flow !== undefined) {
            starters.set(id, flow)
            countResource(flow, 1)
            if (opensOutput(type, init))
                countResource(flow, 1, "outputs")
        }
        listener.resourceCreated(id, trigger)
    }
    return asyncHooks.createHook({
        init,
        before (id) {
            listener.stepBegins(id, current())
            lastIdBeforeStep = newestId
        },
        after: listener.stepEnds,
        promiseResolve: listener.promiseResolved,
        destroy (id) {
            const flow = starters.get(id)
            if (flow === undefined)
                return
            starters.delete(id)
            countResource(flow, -1)
            listener.resourceEnded(flow)
        }
    })
}

module.exports = {
    createHook, current, follow, resumingCall, runAs,
    /** @param {AnyCall} call */
    forget: (call) => void calls.delete(call.promiseId),
    /** @param {any} value @returns {number | undefined} its async id, if it is a native promise */
    idOf: (value) => ids.get(value),
    lastIdBeforeStep: () => lastIdBeforeStep,
    /** Ignores new resources until `resume()`. */
    pause: () => { isPaused = true },
    resume: () => { isPaused = false },
    reset: () => starters.clear(),
    runningId: asyncHooks.executionAsyncId
}
