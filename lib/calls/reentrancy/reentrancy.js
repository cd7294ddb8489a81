// @ts-check
"use strict"

/*
 * Implements `withLock()` with the option `reentrant`. A frame (frame.js) stands for the running function of one `withLock()`. If enclosing frames already
 * hold all names of a call, the call does not request the locks again. It queues at those frames, its hosts, and waits only for other nested calls
 * (turnstile.js).
 */

const aborts = require("../../core/aborts.js")
const errors = require("../../errors.js")
const { withDeadline } = require("../../core/deadline.js")
const { rejection } = require("../../core/finished.js")
const { Waiter } = require("../../core/waiter.js")
const { withLock } = require("../../core/with-lock.js")
const { RELEASED } = require("../../core/hold.js")
const { holdOf } = require("../../lock.js")
const { Frame } = require("./frame.js")
const { NestedHandle, nestedLock, nestedSet } = require("./nested-lock.js")
const { firstHoldOf } = require("../sets/several.js")
const { Turn } = require("./turnstile.js")
const { nameTimeout } = require("../../diagnostics/full-name.js")

/** @typedef {import("./nested-lock.js").Grant} Grant */
/** @typedef {import("../../input/call-options.js").Given} Given */
/** @typedef {(lock: any) => unknown} Work */
/** @typedef {import("../index.js").Layer} Layer */
/** @typedef {{ name: any, given: Given, fn: Work }} Call */

/** @param {Grant} grant the lock of an outer call, whose function may have released it before returning */
const isReleased = (grant) => /** @type {{ state?: string } | undefined} */ (holdOf(grant) ?? firstHoldOf(grant))?.state === RELEASED

/** @param {{ signal: AbortSignal }} handle */
const check = ({ signal }) => signal.throwIfAborted()

/** @param {string} message */
const deadlock = (message) => new errors.MutexError("ERR_DEADLOCK", message)

class Reentrancy {
    #place
    #request
    #work

    /**
     * @param {import("../../input/place.js").Place} place
     * @param {Layer} request an ordinary `withLock()`
     * @param {import("../../core/alive.js").Alive} [alive]
     */
    constructor (place, request, alive) {
        this.#place   = place
        this.#request = request
        this.#work    = { alive }
    }

    /** @type {Layer} */
    async withLock (called, given, fn) {
        /** @type {string[]} */
        const names = Array.isArray(called) ? [ ...new Set(called) ] : [ called ]
        const isShared = given.shared, frames = Frame.around(this)
        const hosts = names.flatMap((name) => frames.find(({ grants }) => grants.has(name) && !isReleased(/** @type {Grant} */ (grants.get(name)))) ?? [])
        if (hosts.length === 0) {
            /** @type {Work} */
            const inFrame = (grant) => new Frame(this, new Map(names.map((name) => [ name, grant ])), isShared).run(fn, grant)
            return await this.#request(called, given, inFrame)
        }
        if (hosts.length < names.length) {
            const held = names.find((name) => hosts[0].grants.has(name))
            throw deadlock(`lock "${held}" is held by the caller, but other names of this call are not: lock them all in the outer call`)
        }
        const read = isShared ? -1 : hosts.findIndex((host) => host.isShared)
        if (read >= 0)
            throw deadlock(`lock "${names[read]}" is held as shared by the caller, and cannot become exclusive: make the outer call exclusive`)
        return await this.#nest({ name: called, given: withDeadline(given, this.#place.clock), fn }, names, hosts)
    }

    /**
     * @param {Call} call
     * @param {string[]} names
     * @param {Frame[]} hosts one for each name
     */
    async #nest (call, names, hosts) {
        const isShared = call.given.shared
        const grants = hosts.map((host, at) => /** @type {Grant} */ (host.grants.get(names[at])))
        const handle = Array.isArray(call.name)
            ? nestedSet(grants, isShared, names)
            : nestedLock(grants[0], isShared, { id: this.#place.lockOf(call.name).id, name: call.name })
        /** @type {(value?: unknown) => void} */
        let enter = () => {}
        const entered = new Promise((resolve) => { enter = resolve })
        const turn = new Turn(hosts.map((host, at) => host.turnstileOf(names[at])), isShared, enter)
        hosts.forEach((host) => host.addGuest())
        try {
            if (call.given.ifAvailable && !turn.isInside)
                return null
            await this.#wait(turn.isInside ? undefined : entered, handle, names[0], call.given)
            if (!grants.some(isReleased)) {
                const frame = new Frame(this, new Map(names.map((name, at) => [ name, grants[at] ])), isShared, hosts)
                const acquire = () => /** @type {any} */ (handle)
                return await withLock(acquire, (lock) => frame.run(call.fn, lock), call.given.rejectOnLoss, /** @type {any} */ (check), this.#work)
            }
        }
        finally {
            NestedHandle.retire(handle)
            turn.leave()
            hosts.forEach((host) => host.removeGuest())
        }
        // The outer function has released its lock while this call waited. So the call is no longer nested in it, and starts over.
        return await this.withLock(call.name, call.given, call.fn)
    }

    /**
     * Waits until the other nested calls let this one run. Rejects at the timeout, when the caller's signal aborts, and when the outer lock's signal aborts.
     * @param {Promise<unknown> | undefined} entered undefined if the call need not wait
     * @param {{ signal: AbortSignal }} handle
     * @param {string} name
     * @param {Given} given
     */
    async #wait (entered, handle, name, given) {
        if (given.signal?.aborted)
            throw rejection(aborts.reasonOf(given.signal))
        if (entered === undefined)
            return
        const timedOut = () => nameTimeout(errors.timedOut(name, given.timeout, true), name, { fullName: this.#place.fullName(name), isSemaphore: false })
        const waiter = new Waiter(given, this.#place.clock, timedOut)
        waiter.onEnd(aborts.listen(handle.signal, waiter.reject))
        entered.then(() => waiter.resolve(undefined))
        await waiter.promise.catch((error) => { throw rejection(error) })
    }
}

module.exports = { Reentrancy }
