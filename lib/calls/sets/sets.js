// @ts-check
"use strict"

const limits = require("../../input/limits.js")
const trace = require("../../diagnostics/trace.js")
const { withWarning } = require("../../diagnostics/long-hold.js")
const { traitsOf } = require("../../models/traits.js")
const { admitted, checkSize } = require("./admission.js")
const { Collisions } = require("./collisions.js")
const { inOrder } = require("./order.js")
const { Tries, takeAll, takeNone } = require("./several.js")

/** @typedef {import("../../connection/sessions.js").Given} Given */
/** @typedef {import("../../connection/sessions.js").Kind} Kind */
/**
 * @typedef {string[] & { part?: import("../../connection/sessions.js").Part }} Step one lock of a call, as the list of its names. There are several only if
 *     their keys collide on PostgreSQL: see order.js
 */
/**
 * @typedef {(step: Step, given: Given) => Promise<any>} Requester requests one lock. Each request gets its own options object `given`, which may therefore
 *     be changed
 */

/**
 * On a server, a call for several names first requests its locks without waiting, even if it will then wait. This wrapper marks those requests with
 * `isAhead`, so that tracing subscribers can tell them from a user's `tryLock()`.
 * An added property gives the options another hidden class in V8, which slows the code that reads them. So it is set only while tracing has subscribers.
 * @param {Requester} tryLock
 * @returns {Requester}
 */
const markedAsAhead = (tryLock) => (step, given) => {
    if (trace.active())
        given.isAhead = true
    return tryLock(step, given)
}

/** A manager's calls for several names. This class prepares a call, and several.js takes its locks. */
class Sets {
    #setup
    #connection
    #collisions

    /**
     * @param {import("../../manager/setup.js").Setup} setup
     * @param {import("../../connection/connection.js").Connection} connection
     */
    constructor (setup, connection) {
        this.#setup      = setup
        this.#connection = connection
        this.#collisions = new Collisions(setup.place)
    }

    /**
     * @param {unknown[]} names
     * @param {Kind} kind
     * @param {Given} given
     * @returns {Promise<any>} the `LockSet`, or null if a "TRY_LOCK" did not get all locks
     * @throws {Error} for names that cannot be locked together
     */
    take (names, kind, given) {
        const { place, detector, shutdown } = this.#setup
        limits.checkCount(names)
        if (names.length === 0)
            return shutdown.isClosed ? Promise.reject(shutdown.error()) : takeNone(given, shutdown)
        given = withWarning(given, this.#setup.options.warnAfter)
        const group = detector?.group(), precedesShutdown = shutdown.isServing
        const requester = (/** @type {Kind} */ itsKind) => (/** @type {Step} */ step, /** @type {any} */ options) => {
            const request = () => this.#requestStep(step, itsKind, options, precedesShutdown)
            return group === undefined ? request() : group.ask(request)
        }
        // On a server, `ahead` requests all locks at once without waiting, which saves round trips.
        // A call with `steal` gets each lock anyway, and so has no `ahead`.
        const ahead = !traitsOf(place.target).isRemote || given.steal ? undefined : kind === "LOCK" ? markedAsAhead(requester("TRY_LOCK")) : new Tries()
        const order = inOrder(names, place)
        const take = this.#withinCapacity(order, kind, given, (options) => takeAll(order, options, requester(kind), ahead, group, place.clock))
        const call = () => shutdown.work.during(take)
        if (group === undefined)
            return call()
        // The deadlock detector must see the creation of the call's promise, but is on only while a connection is open.
        // On `spm:`, `connect()` opens the connection at once, and so turns the detector on in time.
        this.#connection.connect()
        const isPatient = kind === "LOCK" && !given.steal && given.timeout === undefined
        return group.run(call, new Set(isPatient ? order.map(([ name ]) => place.lockOf(name).url) : []), given.shared)
    }

    /**
     * Whether a call for several names holds `name` under another name that has the same PostgreSQL key.
     * @param {string} name
     */
    holdsByCollision (name) {
        return this.#collisions.isHeld(name)
    }

    /**
     * @template T
     * @param {Step[]} order
     * @param {Kind} kind
     * @param {Given} given
     * @param {(options: Given) => Promise<T>} take
     * @returns {() => Promise<T>} runs `take`. If each held lock occupies a connection, a waiting call first queues for enough connections: see admission.js
     */
    #withinCapacity (order, kind, given, take) {
        const { place } = this.#setup, { maxHolds = Infinity } = place.target
        if (maxHolds === Infinity)
            return () => take(given)
        checkSize(order, maxHolds)
        return () => kind === "LOCK" ? admitted(place, maxHolds, order, given, take) : take(given)
    }

    /**
     * @param {Step} step
     * @param {Kind} kind
     * @param {Given} given
     * @param {boolean} precedesShutdown whether the call began before `shutdown()`
     */
    #requestStep (step, kind, given, precedesShutdown) {
        const answer = this.#connection.request(step[0], kind, step.part === undefined ? given : { ...given, part: step.part })
        if (step.length > 1)
            this.#collisions.add(step, answer)
        if (precedesShutdown)
            this.#connection.countForShutdown(answer)
        return answer
    }
}

module.exports = { Sets }
