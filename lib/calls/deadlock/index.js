// @ts-check
"use strict"

/*
 * The option `detectDeadlocks`: a heuristic for self-deadlocks, which would rather miss one than reject a correct program.
 *
 * A flow is a chain of asynchronous code, linked by promises, and a step is one callback or microtask. A call is a suspect if it waits without a `timeout`
 * for a lock that its own flow holds, unless both the call and the hold are shared. `tryLock()` and calls with `steal` do not wait. A suspect rejects with
 * ERR_DEADLOCK if the rule of awaited.js or that of returned.js applies, and otherwise waits as usual. Cycles of several locks are not found.
 * A call with its manager's `timeout` is judged too, but waits that long first, because the judgment can be wrong.
 * Any other `timeout` thus exempts a call from both rules, and its holder's `maxHold` from that of returned.js. request() has neither option.
 *
 * | file             | job                                                                    |
 * | flows.js         | owns the async hook, and knows which flow holds which lock             |
 * | calls.js         | describes calls, groups and suspects, and words the error              |
 * | awaited.js       | the rule for a suspect that its flow awaits                            |
 * | returned.js      | the rule for a suspect that an async function returns without `await`  |
 * | promise-kinds.js | tells returned.js who can settle a promise                             |
 *
 * The rest of the package calls only `Detector` and `GroupReport`. Requests and holds carry no state of this folder.
 */

const awaited = require("./awaited.js")
const flows = require("./flows.js")
const returned = require("./returned.js")
const { Call, Group, Suspect } = require("./calls.js")
const { Context } = require("../../host/notify.js")
const { setImmediate } = require("../../host/timing.js")
const { ignoresLock } = require("../../input/unread-token.js")

/** @typedef {import("../../core/hold.js").Hold} Hold */
/** @typedef {import("../../core/request.js").Request} Request */

/** @type {WeakMap<Request | Hold, Call>} */
const calls = new WeakMap()
/** The async context of the detector's own `setImmediate()`. It belongs to no flow, so the immediate does not count as a holder's pending work. */
const outside = new Context()
let isPlanned = false

const hook = flows.createHook({
    promiseCreated: returned.promiseCreated,
    resourceCreated: awaited.resourceCreated,
    promiseResolved: returned.promiseResolved,
    stepBegins (id, flow) {
        // Node.js calls no `after` hook at the end of the main script, so the previous step may not have been ended yet.
        endStep()
        awaited.stepBegins(flow)
        returned.stepBegins(id)
    },
    stepEnds: endStep,
    resourceEnded (flow) {
        awaited.resourceEnded(flow)
        returned.resourceEnded(flow)
        planJudgment()
    }
})

function endStep () {
    awaited.stepEnds()
    planJudgment()
}

/** Schedules both rules to run in an immediate, when the microtask queue is empty. They examine only the holders for which something has changed. */
function planJudgment () {
    if (isPlanned || !awaited.isDue() && !returned.isDue())
        return
    isPlanned = true
    outside.runInAsyncScope(() => setImmediate(judge))
}

function judge () {
    isPlanned = false
    awaited.judge()
    returned.judge()
}

/**
 * @param {Call | Group} call
 * @param {Set<string>} urls the locks that it waits for without a timeout
 * @param {boolean} shared
 * @returns {Suspect | undefined} a suspect if the running flow holds one of these locks in a mode that excludes `call`
 */
function suspectOf (call, urls, shared) {
    for (let flow = flows.current(); flow !== undefined; flow = flow.outer) {
        const holder = flow.call.holders.find((each) => urls.has(each.url) && !(each.shared && shared))
        if (holder !== undefined)
            return new Suspect(call, holder, flow.call, flows.lastIdBeforeStep())
    }
}

/**
 * Makes code that waits for `promise` go on as the holder, and hands a suspect to both rules.
 * @param {Call | Group} call
 * @param {Promise<unknown>} promise the one that the caller gets
 */
function follow (call, promise) {
    if (!flows.follow(call, promise) || !call.isAsked || call.suspect === undefined)
        return
    awaited.add(call.suspect)
    returned.add(call.suspect)
}

/** @param {Call | Group} call holds nothing, and waits for nothing */
function forget (call) {
    flows.forget(call)
    awaited.forget(call)
    returned.forget(call)
    call.end()
    if (call instanceof Call && call.group?.holders.length === 0)
        forget(call.group)
}

/** Receives from the code in sets/ the events of one call for several names. */
class GroupReport {
    /** @type {Group | undefined} the group that makes one of its requests now */
    static asking
    call = new Group()
    /** @type {Error | undefined} what a call with its manager's `timeout` fails with at that timeout */
    #verdict

    /**
     * @param {(error: Error) => void} withdraw ends the call with that error
     * @param {boolean} hasSignal
     * @param {boolean} [hasUsualTimeout] whether the call has its manager's `timeout`, for which it waits even if it is judged a deadlock
     */
    began (withdraw, hasSignal, hasUsualTimeout = false) {
        this.call.withdraw  = hasUsualTimeout ? (error) => { this.#verdict = error } : withdraw
        this.call.hasSignal = hasSignal
    }

    /** As `Detector.deadlockOf()`. */
    get deadlock () {
        return this.call.suspect?.holder.isHeld ? this.#verdict : undefined
    }

    /**
     * Makes the request for one of the names.
     * @template T
     * @param {() => T} ask
     * @returns {T}
     */
    ask (ask) {
        GroupReport.asking = this.call
        try {
            return ask()
        }
        finally {
            GroupReport.asking = undefined
        }
    }

    /**
     * Runs `call`, the package's code that takes all the names, outside all flows. That code awaits each lock whether or not the caller awaits the result,
     * so its steps say nothing about the caller. The rules follow the promise of the whole call instead.
     * @template T
     * @param {() => Promise<T>} call
     * @param {Set<string>} urls the locks that it waits for without a timeout
     * @param {boolean} shared
     * @returns {Promise<T>}
     */
    run (call, urls, shared) {
        this.call.suspect = suspectOf(this.call, urls, shared)
        const promise = new Context().runInAsyncScope(call)
        follow(this.call, promise)
        return promise
    }

    /** @param {Hold[]} holds of all names */
    held (holds) {
        this.call.join(holds.flatMap((hold) => calls.get(hold) ?? []))
    }

    /** The call is about to settle. */
    settled () {
        this.call.end()
        if (this.call.holders.length === 0)
            forget(this.call)
    }
}

/** Receives the events of requests and holds from the mutexes and managers of this thread that have the option. */
class Detector {
    /** How many mutexes and managers with the option are open. */
    #users = 0

    /** Called when a mutex or a manager with the option opens. */
    enter () {
        if (this.#users++ === 0)
            hook.enable()
    }

    /** Called when such a mutex or manager has closed. Async hooks slow down every promise of the program, so the last one to close disables the hook. */
    leave () {
        if (--this.#users > 0)
            return
        hook.disable()
        flows.reset()
        awaited.reset()
    }

    /**
     * @param {Request} request is about to be sent. The timers and sockets that the package starts from now until `promised()` are not counted as work of
     *     the caller's flow
     */
    asked (request) {
        flows.pause()
        const call = new Call(request, GroupReport.asking?.trace)
        calls.set(request, call)
        if (request.isPatient || request.hasUsualTimeout)
            call.suspect = suspectOf(call, new Set([ call.url ]), call.shared)
    }

    /**
     * @param {Request} request
     * @param {Promise<unknown>} promise the one that its caller gets
     */
    promised (request, promise) {
        flows.resume()
        const call = calls.get(request)
        if (GroupReport.asking === undefined && (call?.isAsked || call?.isHeld))
            follow(call, promise)
    }

    /**
     * @param {Request} request
     * @param {Hold} hold
     */
    granted (request, hold) {
        const call = /** @type {Call} */ (calls.get(request))
        call.granted(hold)
        calls.set(hold, call)
    }

    /**
     * @param {Request} request has reached its timeout
     * @returns {Error | undefined} what it fails with instead, if it has been judged a deadlock and still waits for that holder
     */
    deadlockOf (request) {
        const call = calls.get(request)
        return call?.suspect?.holder.isHeld ? call.verdict : undefined
    }

    /** @param {Request | Hold} subject a request that has ended without a grant, or a hold that has ended */
    ended (subject) {
        const call = calls.get(subject)
        if (call !== undefined)
            forget(call)
    }

    /**
     * Lets returned.js watch the function of withLock() or request(), if that is an arrow function without parameters. Any other function can see its
     * lock, and may leave the release to other code.
     * @param {(lock?: any) => any} fn
     * @param {boolean} [isOverridden] whether a subclass's lock() sees the lock too
     * @returns {(lock: any) => any} the function to call in its place
     */
    section (fn, isOverridden = false) {
        return isOverridden || !ignoresLock(fn) ? fn : () => returned.watch(fn)
    }

    /** Called when a call for several names begins. */
    group () {
        return new GroupReport()
    }
}

/** Why the runtime cannot detect deadlocks; undefined if it can. */
function obstacle () {
    const { bun, deno } = process.versions
    if (bun !== undefined || deno !== undefined)
        return `${bun !== undefined ? "Bun" : "Deno"} does not show how promises depend on each other`
    return Object.isFrozen(Error) ? "with --frozen-intrinsics no stack can be read" : undefined
}

const ofThisThread = new Detector()

/**
 * @returns {Detector}
 * @throws {TypeError} where the runtime cannot detect deadlocks
 */
function detector () {
    const why = obstacle()
    if (why !== undefined)
        throw Object.assign(new TypeError(`the option "detectDeadlocks" is not available: ${why}`), { code: "ERR_FEATURE_UNAVAILABLE_ON_PLATFORM" })
    return ofThisThread
}

module.exports = { detector }
