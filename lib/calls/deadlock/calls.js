// @ts-check
"use strict"

/*
 * The records that `detectDeadlocks` keeps of lock calls, and the error with which it rejects a call.
 * A flow is a chain of asynchronous code, linked by promises; flows.js tracks which flow holds which lock.
 */

const { MutexError } = require("../../errors.js")
const { capture, firstCaller } = require("../../messages/frames.js")

/** @typedef {{ stack?: unknown }} Trace */

const MAX_FRAMES = 30
/** @returns {Trace} the present stack, on an object that inherits from `Error`, because the program's `Error.prepareStackTrace()` expects an error */
const traceOfCall = () => capture(Object.create(Error.prototype), MAX_FRAMES, traceOfCall)

/** A call for one lock, from its request to the end of its hold. */
class Call {
    isAsked = true
    isHeld = false
    /** The async id of the promise that the caller gets. */
    promiseId = 0
    /** How many timers, sockets and the like the holder's flow has started that have not ended yet. */
    resources = 0
    /** How many of `resources` are handles of stdout and stderr. */
    outputs = 0
    /** @type {Suspect | undefined} */
    suspect
    /** @type {Error | undefined} what a call with its manager's `timeout` fails with at that timeout */
    verdict
    /** @type {Group | undefined} */
    group
    /** @type {Trace | undefined} */
    trace
    /** @type {import("../../core/request.js").Request | undefined} */
    #request
    /** @type {import("../../core/hold.js").Hold | undefined} */
    #hold

    /**
     * @param {import("../../core/request.js").Request} request
     * @param {Trace} [trace]
     */
    constructor (request, trace = traceOfCall()) {
        this.#request  = request
        this.url       = request.session.url
        this.name      = request.session.name
        this.shared    = request.shared
        this.hasSignal = request.hasSignal
        this.trace     = trace
    }

    /** @returns {Call[]} this call, while it holds its lock */
    get holders () {
        return this.isHeld ? [ this ] : []
    }

    /** Whether the hold has a time limit, from `maxHold`, `extend()` or the URL, and so ends even without a release. */
    get hasLimit () {
        return this.#hold?.limit !== undefined || /[?&]max_hold=/.test(this.url)
    }

    /** @param {import("../../core/hold.js").Hold} hold */
    granted (hold) {
        this.isAsked = false
        this.isHeld  = true
        this.#hold   = hold
    }

    /** @param {Error} error */
    withdraw (error) {
        if (this.#request?.hasUsualTimeout)
            this.verdict = error
        else
            this.#request?.withdraw(error)
    }

    end () {
        this.isAsked = this.isHeld = false
        // These fields can refer to the flow's earlier calls, which could otherwise not be garbage-collected.
        this.trace = this.suspect = this.verdict = this.#request = this.#hold = undefined
    }
}

/** A call for several names. Its members are the `Call`s of the single names. flows.js and the detector's rules treat the group as one `Call`. */
class Group {
    isAsked = true
    promiseId = 0
    resources = 0
    /** How many of `resources` are handles of stdout and stderr. */
    outputs = 0
    hasSignal = false
    /** @type {Suspect | undefined} */
    suspect
    /** @type {((error: Error) => void) | undefined} */
    withdraw
    /**
     * @type {Trace | undefined} the caller's stack. The members share it, because their requests may be made later, when the caller is no longer on the stack
     */
    trace = traceOfCall()
    /** @type {Call[]} */
    #members = []

    /** The members that still hold their lock; none until all are granted. */
    get holders () {
        return this.#members.filter((member) => member.isHeld)
    }

    /** @param {Call[]} members the calls of all names, once all are granted */
    join (members) {
        this.#members = members
        for (const member of members)
            member.group = this
    }

    /** Records that the call no longer waits. The members are not affected: each ends with its own hold. */
    end () {
        this.isAsked = false
        this.trace = this.suspect = undefined
    }
}

/** A call that waits for a lock that its own flow holds, and so may be deadlocked. */
class Suspect {
    #isRejected = false

    /**
     * @param {Call | Group} call
     * @param {Call} holder the call that holds the lock
     * @param {Call | Group} owner the holder, or its group
     * @param {number} since the last async id that was assigned before the callback or microtask in which the call was made. It is read before the call
     *     starts, because a call for several names enters an async scope of its own, which changes `lastIdBeforeStep()` of flows.js
     */
    constructor (call, holder, owner, since) {
        this.call   = call
        this.holder = holder
        this.owner  = owner
        this.since  = since
    }

    /** Whether the call still waits for the holder. */
    get isOpen () {
        return !this.#isRejected && this.call.isAsked && this.holder.isHeld
    }

    reject () {
        this.#isRejected = true
        this.call.withdraw?.(new MutexError("ERR_DEADLOCK", `lock "${this.holder.name}" is held by the caller itself, which acquired it ` +
            `at ${placeOf(this.holder)}; acquiring it again at ${placeOf(this.call)} would wait forever`))
    }
}

const UNKNOWN = "an unknown place"

/**
 * @param {Call | Group} call
 * @returns {string} the first frame of its stack outside the package and Node.js
 */
function placeOf ({ trace }) {
    try {
        // The program's `Error.prepareStackTrace()` may return call sites or anything else, or throw.
        const frames = [ trace?.stack ].flat().join("\n").split("\n").slice(1)
        return firstCaller(frames)?.trim().replace(/^at (?:async )?/, "") ?? UNKNOWN
    }
    catch {
        return UNKNOWN
    }
}

module.exports = { Call, Group, Suspect }
