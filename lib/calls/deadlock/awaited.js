// @ts-check
"use strict"

/*
 * One of the two rules of `detectDeadlocks`. A flow is a chain of asynchronous code, linked by promises, and a step is one callback or microtask. A suspect
 * is a call that waits for a lock that its own flow holds. Its owner is the earlier call by which the flow got that lock.
 *
 * This rule is for a suspect that its flow awaits. It goes by the order in which one step creates promises, and rejects the suspect if all of these hold:
 *
 * - The last things that the step did were to wait for the call, with `await` or then(), and to wait for the async functions that made the call.
 * - No step of the holder's flow has run since.
 * - Every timer or socket that the holder's flow has started has ended, since its callback might release the lock. Otherwise the verdict waits until the
 *   last one ends.
 *
 * The rule applies however the lock was acquired, and also to a call with a `signal` and to a hold with `maxHold`.
 *
 * The rule makes two assumptions, and can reject a call of a correct program that breaks one:
 *
 * - The code that acquires a lock also releases it. The rule does not see that a reply on an open connection or from a worker thread may lead to the release.
 * - The holder awaits its operations in the order in which it started them. If it starts a query, then a task that awaits the same lock,
 *   and then awaits the query, the task's call may be rejected.
 */

/** @typedef {import("./calls.js").Suspect} Suspect */
/** @typedef {import("./flows.js").AnyCall} AnyCall */
/** @typedef {import("./flows.js").Flow} Flow */

/**
 * Finds out whether the step that made a suspect call ends by waiting for it. It watches the promises and other async resources that the step creates after
 * the call.
 */
class Wait {
    /** Whether the step's last act was to wait for the call. */
    waits = false
    /** The async ids of the call's promise, and of those that depend on it. */
    #dependent
    /** The async id of the first promise that waits for the call; 0 until there is one. */
    #firstWait = 0

    /** @param {Suspect} suspect */
    constructor (suspect) {
        this.suspect    = suspect
        this.#dependent = new Set([ suspect.call.promiseId ])
    }

    /**
     * Called for each new resource. `trigger` is the async id of the promise that the resource waits for, or else that of the running step.
     * @param {number} id
     * @param {number} trigger
     */
    created (id, trigger) {
        // If an async function awaits the call, its caller then awaits that function's promise, which counts as waiting for the call too.
        // Async ids grow, so that promise is recognized by its id: it was created in this step (after `since`), and before the first wait.
        this.waits = this.#dependent.has(trigger) || this.waits && trigger > this.suspect.since && trigger < this.#firstWait
        if (!this.waits)
            return
        this.#dependent.add(id)
        this.#firstWait ||= id
    }
}

/** @type {Wait[]} one for each suspect that the running step has made */
let fresh = []
/** @type {Map<AnyCall, Suspect[]>} by owner: the suspects whose step ended by waiting for them, and whose flow has not run since */
const waiting = new Map()
/** @type {Set<AnyCall>} the owners to judge next */
const due = new Set()

/** @param {Suspect} suspect */
const add = (suspect) => void fresh.push(new Wait(suspect))

/** @type {import("./flows.js").Listener["resourceCreated"]} */
function resourceCreated (id, trigger) {
    for (const wait of fresh)
        wait.created(id, trigger)
}

function stepEnds () {
    if (fresh.length === 0)
        return
    for (const { suspect } of fresh.filter(({ waits, suspect: { isOpen } }) => waits && isOpen)) {
        waiting.set(suspect.owner, [ ...waiting.get(suspect.owner) ?? [], suspect ])
        due.add(suspect.owner)
    }
    fresh = []
}

/** @param {Flow | undefined} flow runs again, so it was not blocked by its suspects, and this rule forgets them */
function stepBegins (flow) {
    for (let each = flow; each !== undefined; each = each.outer)
        waiting.delete(each.call)
}

/** @param {Flow | undefined} flow */
function resourceEnded (flow) {
    for (let each = flow; each !== undefined; each = each.outer)
        if (waiting.has(each.call))
            due.add(each.call)
}

function judge () {
    for (const owner of [ ...due ]) {
        due.delete(owner)
        if (owner.resources > 0)
            continue
        for (const suspect of waiting.get(owner) ?? [])
            if (suspect.isOpen)
                suspect.reject()
        waiting.delete(owner)
    }
}

/** @param {AnyCall} call */
const forget = (call) => void waiting.delete(call)
const isDue = () => due.size > 0

function reset () {
    fresh = []
}

module.exports = { add, forget, isDue, judge, reset, resourceCreated, resourceEnded, stepBegins, stepEnds }
