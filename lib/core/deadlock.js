"use strict"

const { createHook, executionAsyncId, executionAsyncResource } = require("node:async_hooks")
const { MutexError } = require("../errors.js")
const { Context } = require("./notify.js")
const { PendingPromises, isOfWithLock, traceCreation } = require("./pending-promises.js")
const { setImmediate } = require("../host/timing.js")
const { ignoresLock } = require("../unread-token.js")

/*
 * Which asynchronous flow holds what, for the option `detectDeadlocks`: a heuristic, which would rather miss a deadlock than refuse a
 * correct program.
 *
 * A flow gets to hold a lock when it goes on behind `await mutex.acquire()`, not when it calls it: whoever only started
 * that flow holds nothing. Node shows this moment as the creation of the promise by which the flow waits for ours. What runs in that
 * promise's context, and in the promises that come of it, belongs to the flow; timers, sockets and the like do not, as nobody need wait
 * for them.
 *
 * A request of such a flow for what it holds is suspicious. It is a deadlock if the flow then does nothing but wait for it: if the last
 * thing that it did in this step was to wait for the request's promise, and outside of that for the calls in which this happened; if
 * nothing of the flow has run since; and if no timer or the like, started by the flow, is left that could release.
 *
 * An async function that returns the request's promise waits for it in a later step, as does a task that the holder has only started. So the
 * order of the steps says nothing there, and pending-promises.js decides.
 *
 * Known limits:
 *
 * - A returned call is found only under withLock() and request(), if no code of the user's sees their lock, the hold has no limit, and the
 *   call has no `signal`. Otherwise the wait may end without the holder. A steal or close() is not foreseen.
 * - A call is never rejected if it has a `timeout`, if nobody awaits it, or if it is made in the callback of a timer. Cycles of several locks are not
 *   found.
 * - The code that acquires a lock is assumed to release it too.
 * - Pending replies on an open connection or from a worker thread are not seen. If only such a reply triggers the release, a call that waits for that
 *   release may be rejected.
 * - The holder is assumed to await its operations in the order in which it started them. If it starts a query, then a task that needs the same lock,
 *   and then awaits the query, the task's call may be rejected.
 */

/** Our own resources, which are no activity of the flow. */
const OWN = "IPC_MUTEX"

/** By asynchronous resource: the innermost request that its flow has behind it, and what was around that. */
const flows = new WeakMap()
/** The numbers of promises, and the requests that promises of some numbers stand for. */
const numbers = new WeakMap(), promised = new Map()
/** The flows that started what is no promise and has not ended, by its number. */
const started = new Map()
/** Suspicions of the step that runs. */
let fresh = []
/** Suspicions of flows that only wait. */
const waiting = new Set()
/** By holder under withLock(): all suspicions of its flow, oldest first. */
const nested = new Map()
/** The number of the promise whose step has just begun. If it is pending after that step, it has adopted the state of a thenable. */
let adopter
/** Whether a request is being asked: what begins then is no activity of the flow either. */
let isAsking = false
/** The number of the last resource of all, and of the last one before this step. */
let newest = 0, before = 0

/** Whether so and so belongs to the flow that has this request, or group of them, behind it. */
function belongs (flow, request) {
    for (let each = flow; each !== undefined; each = each.outer)
        if (each.request === request)
            return true
    return false
}

/** What a request, or a group of them, has. */
const holders = ({ request }) => (request.members ?? [ request ]).filter((each) => each.isHeld)

/** Whether the hold of a request ends by itself. */
const hasLimit = ({ hold, url }) => hold?.limit !== undefined || /[?&]max_hold=/.test(url)

/** Those of a flow that still hold something: one that goes on for ever must not drag all along that it ever had. */
function holding (flow) {
    const start = { outer: flow }
    for (let each = start; each !== undefined; each = each.outer)
        while (each.outer !== undefined && holders(each.outer).length === 0)
            each.outer = each.outer.outer
    return start.outer
}

/** A suspicion, if the flow that runs holds one of these locks. */
function suspect (asked, urls, shared) {
    for (let flow = flows.get(executionAsyncResource()); flow !== undefined; flow = flow.outer) {
        const holder = holders(flow).find((each) => urls.has(each.url) && !(each.shared && shared))
        if (holder !== undefined)
            return new Suspicion(asked, holder, flow.request)
    }
}

/** Shows a new promise of a flow to each of its holders under withLock(). */
function watch (flow, number, trigger) {
    const running = executionAsyncId(), target = trigger === running ? undefined : trigger
    let trace
    for (let each = flow; each !== undefined; each = each.outer) {
        const { pending } = each.request
        if (!pending?.isWatching)
            continue
        trace ??= traceCreation(callbacks.init)
        pending.add(number, { trace, target })
        if (adopter === running && target !== undefined)
            pending.add(adopter, { trace, target, isResolved: true })
    }
    adopter = undefined
}

/** The hold of a request, or of a group of them, is over. */
function unwatch (request) {
    request.pending?.stop()
    nested.delete(request)
}

const callbacks = {
    init (number, type, trigger, resource) {
        newest = number
        if (type === "PROMISE")
            numbers.set(resource, number)
        if (type === OWN || isAsking)
            return
        const outer = flows.get(executionAsyncResource())
        if (type !== "PROMISE") {
            if (outer !== undefined)
                start(number, outer)
        }
        else {
            const request = promised.get(trigger)
            if (request !== undefined && !belongs(outer, request))
                flows.set(resource, { request, outer: holding(outer) })
            else if (outer !== undefined)
                flows.set(resource, outer)
            watch(outer, number, trigger)
            if (request !== undefined && isOfWithLock(traceCreation(callbacks.init)))
                request.pending ??= new PendingPromises()
        }
        for (const suspicion of fresh)
            suspicion.goesOn(number, trigger)
    },
    before (number) {
        step()
        PendingPromises.remove(number)
        adopter = number
        before = newest
        const flow = flows.get(executionAsyncResource())
        if (flow !== undefined)
            for (const suspicion of waiting)
                if (belongs(flow, suspicion.behind))
                    waiting.delete(suspicion)
        if (flow !== undefined && nested.size > 0)
            later()
    },
    after: step,
    promiseResolve: PendingPromises.remove,
    destroy (number) {
        const flow = started.get(number)
        if (flow === undefined)
            return
        started.delete(number)
        for (let each = flow; each !== undefined; each = each.outer)
            each.request.active--
        later()
    }
}

const hook = createHook(callbacks)

function start (number, flow) {
    started.set(number, flow)
    for (let each = flow; each !== undefined; each = each.outer)
        each.request.active++
}

/** The step of the program is over. */
function step () {
    if (fresh.length === 0)
        return
    for (const suspicion of fresh)
        if (suspicion.waits)
            waiting.add(suspicion)
    fresh = []
    later()
}

let isComing = false

/** Judges when all that was to run at once has run. */
function later () {
    if (isComing || waiting.size + nested.size === 0)
        return
    isComing = true
    hookless.runInAsyncScope(setImmediate, undefined, judge)
}

/** Not of any flow. */
const hookless = new Context()

function judge () {
    isComing = false
    step()
    for (const suspicion of [ ...waiting ])
        suspicion.judge()
    for (const [ holder, suspicions ] of nested)
        judgeNested(holder, suspicions)
}

/** Rejects only the newest call of a holder that is stuck. The holder may have started the others without waiting for them. */
function judgeNested (holder, suspicions) {
    const open = suspicions.filter((each) => each.isOpen)
    if (open.length === 0 || !holder.pending.isWatching)
        return nested.delete(holder)
    nested.set(holder, open)
    if (holder.active === 0 && holder.pending.waitOnlyFor(new Set(open.map((each) => each.number))))
        open.at(-1).judge()
}

/** A flow asks for what it holds. */
class Suspicion {
    /** Whether the last thing that the flow did was to wait for the request. */
    waits = false
    /** That of the request's promise. */
    number = 0
    #isRejected = false
    #asked
    #since = before
    /** The numbers of the promises that depend on the request's; it is the first. */
    #dependent = new Set()
    /** When the first one was waited for. */
    #firstWait = 0

    /**
     * @param {object} asked the request
     * @param {object} holder the one that has the lock
     * @param {object} behind what the flow has behind it: that, or its group
     */
    constructor (asked, holder, behind) {
        this.#asked = asked
        this.holder = holder
        this.behind = behind
    }

    /** Whether the request still waits for the holder. */
    get isOpen () {
        return !this.#isRejected && this.#asked.flow.isAsked && this.holder.isHeld
    }

    promised (number) {
        this.number = number
        this.#dependent.add(number)
        if (!this.behind.pending?.isWatching || this.#asked.hasSignal || hasLimit(this.holder))
            return
        if (!nested.has(this.behind))
            nested.set(this.behind, [])
        nested.get(this.behind).push(this)
    }

    goesOn (number, trigger) {
        // A caller also waits for the call in which this happened: its promise is of this step, and older than the first wait.
        this.waits = this.#dependent.has(trigger) || this.waits && trigger > this.#since && trigger < this.#firstWait
        if (!this.waits)
            return
        this.#dependent.add(number)
        this.#firstWait ||= number
    }

    judge () {
        const { flow } = this.#asked
        if (!this.isOpen)
            return waiting.delete(this)
        if (this.behind.active > 0)
            return
        waiting.delete(this)
        this.#isRejected = true
        this.#asked.withdraw(new MutexError("ERR_DEADLOCK", `lock "${this.holder.name}" is held by the caller itself, which acquired it ` +
            `at ${place(this.holder)}; acquiring it again at ${place(flow)} would wait forever`))
    }
}

/** @returns {Error} with the caller's stack. Only who reads that runs the program's `Error.prepareStackTrace()` */
function traced () {
    const { stackTraceLimit } = Error
    Error.stackTraceLimit = 30
    const trace = new Error()
    Error.stackTraceLimit = stackTraceLimit
    return trace
}

/** The first line of a flow's stack that is neither the package's own nor of Node.js, which calls us back where somebody traces. */
function place ({ trace }) {
    try {
        // That function may have made a list of call sites of it, or anything else.
        const lines = [ trace.stack ].flat().join("\n").split("\n").slice(1)
        const lib = __dirname.replace(/core$/, "")
        return lines.find((text) => !text.includes(lib) && !text.includes("(node:")).trim().replace(/^at (?:async )?/, "")
    }
    catch {
        return "an unknown place"
    }
}

/** Why the option cannot be had here; undefined if it can. */
function obstacle () {
    const { bun, deno } = process.versions
    if (bun !== undefined || deno !== undefined)
        return `${bun !== undefined ? "Bun" : "Deno"} does not show how promises depend on each other`
    return Object.isFrozen(Error) ? "with --frozen-intrinsics no stack can be read" : undefined
}

/** The call for several locks that asks for one of them now. */
let asking

/** Several requests of one call: who waits for its promise goes on as the holder of all of them. To a suspicion, it is one request. */
class Group {
    /** The trace is that of the call: that of a later request no longer shows who made it. */
    flow = { trace: traced(), isAsked: true }
    /** The requests, from when on all are granted. */
    members = []
    active = 0
    /** Ends the call with an error. */
    withdraw
    hasSignal = false
    #number = 0

    /**
     * Asks for one of them.
     * @template T
     * @param {() => T} ask
     * @returns {T}
     */
    ask (ask) {
        asking = this
        try {
            return ask()
        }
        finally {
            asking = undefined
        }
    }

    /**
     * Makes the call. Its own steps belong to no flow: they always wait for the next lock, whether or not the caller waits for them.
     * @template T
     * @param {() => Promise<T>} call
     * @param {Set<string>} urls the locks that it waits for as long as it takes
     * @param {boolean} shared
     * @returns {Promise<T>}
     */
    run (call, urls, shared) {
        const suspicion = suspect(this, urls, shared)
        const promise = new Context().runInAsyncScope(call)
        this.#number = numbers.get(promise) ?? 0
        promised.set(this.#number, this)
        if (suspicion !== undefined) {
            suspicion.promised(this.#number)
            fresh.push(suspicion)
        }
        return promise
    }

    held (members) {
        this.members = members
        for (const member of members)
            member.group = this
    }

    /** The call is about to settle. */
    settled () {
        this.flow.isAsked = false
        this.flow.trace = undefined
        this.ended()
    }

    /** One of them is over. */
    ended () {
        if (this.members.some(({ isHeld }) => isHeld))
            return
        promised.delete(this.#number)
        unwatch(this)
    }
}

/** The flow has the lock no more, or never got it: what still waits for the promise goes on without. */
function over (flow) {
    flow.isAsked = flow.isHeld = false
    promised.delete(flow.number)
    unwatch(flow)
    // These keep what ran when it was made, and so all that the flow had before.
    flow.trace = flow.suspicion = flow.hold = undefined
}

/** How many mutexes that use it are open. */
let users = 0

/** Finds requests that would wait for themselves for ever. */
class Detector {
    /** A mutex opens. */
    enter () {
        if (users++ === 0)
            hook.enable()
    }

    /** It has closed. Behind the last one the program's promises cost what they did before. */
    leave () {
        if (--users > 0)
            return
        hook.disable()
        started.clear()
        waiting.clear()
        fresh = []
    }

    /** A request is about to be asked. */
    asked (request) {
        isAsking = true
        const { session: { url, name }, shared } = request
        request.flow = { url, name, shared, trace: asking?.flow.trace ?? traced(), isAsked: true, isHeld: false, active: 0, number: 0, suspicion: undefined }
        if (request.isPatient)
            request.flow.suspicion = suspect(request, new Set([ url ]), shared)
    }

    /**
     * A function that sees its lock may leave the release to other code, so its pending promises prove no deadlock.
     * @param {(lock: any) => any} fn of withLock() or request()
     * @param {boolean} [isOverridden] whether a subclass's lock() sees the lock too
     * @returns {(lock: any) => any} the function to call in its place
     */
    section (fn, isOverridden = false) {
        return !isOverridden && ignoresLock(fn) ? fn : (lock) => {
            const flow = flows.get(executionAsyncResource())
            if (flow !== undefined)
                unwatch(flow.request)
            return fn(lock)
        }
    }

    /** For a call that asks for several locks. */
    group () {
        return new Group()
    }

    /** The promise that the caller gets: who waits for it goes on as the holder. */
    promised ({ flow }, promise) {
        isAsking = false
        const number = numbers.get(promise)
        if (number === undefined || asking !== undefined || !flow?.isAsked && !flow?.isHeld)
            return
        flow.number = number
        promised.set(number, flow)
        if (flow.isAsked && flow.suspicion !== undefined) {
            flow.suspicion.promised(number)
            fresh.push(flow.suspicion)
        }
    }

    granted ({ flow }, hold) {
        flow.isAsked = false
        flow.isHeld = true
        flow.hold = hold
        hold.flow = flow
    }

    /** The request is over without a hold. */
    refused ({ flow }) {
        if (flow !== undefined)
            over(flow)
    }

    ended ({ flow }) {
        if (flow === undefined)
            return
        over(flow)
        flow.group?.ended()
    }
}

let only

/**
 * @returns {Detector} the one of this thread
 * @throws {TypeError} where the runtime cannot do it
 */
function detector () {
    const why = obstacle()
    if (why !== undefined) {
        const error = new TypeError(`the option "detectDeadlocks" is not available: ${why}`)
        error.code = "ERR_FEATURE_UNAVAILABLE_ON_PLATFORM"
        throw error
    }
    return only ??= new Detector()
}

module.exports = { detector }
