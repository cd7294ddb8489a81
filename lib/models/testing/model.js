// @ts-check
"use strict"

const { decodePermits } = require("../../addon/codes.js")
const { lost } = require("../../errors.js")
const { RELEASED } = require("../../core/hold.js")
const { readMarks } = require("../marks.js")
const { SpmModel } = require("../process/spm.js")

/** @typedef {import("../../core/hold.js").Hold} Hold */
/** @typedef {import("../../core/request.js").Request} Request */

/** The model of a lock on a server of `ipc-mutex/testing`. It is a lock of `spm:`, but its calls pass a `Link`, which a test can disconnect. */
class TestModel extends SpmModel {
    #link
    /** @type {WeakMap<Hold, number>} what each hold asked for, as `encodePermits` packs it */
    #permits = new WeakMap()
    /** @type {any} Turns off the fast path of `spm:`, which would take a lock without checking the link. */
    take = undefined

    /**
     * @param {import("../../core/session.js").Session} session
     * @param {string | undefined} label
     * @param {import("./link.js").Link} link
     */
    constructor (session, label, link) {
        super(session, label)
        this.#link = link
        this.id = link.store.prefix + session.id
    }

    async open () {
        this.#link.check()
        this.openWith()
        this.#link.clients.add(this.session)
    }

    openWith () {
        super.openWith()
        this.#link.store.models.add(this)
    }

    /** @param {Request} request */
    ask (request) {
        this.#link.onUse?.(this.session)
        if (!request.wait)
            this.#link.check()
        this.#link.whenConnected(() => request.isAsked && super.ask(request))
    }

    /**
     * @param {Request} request
     * @param {number} ticket
     */
    granted (request, ticket) {
        this.#link.whenConnected(() => {
            if (request.isAsked)
                super.granted(request, ticket)
            if (request.hold !== undefined)
                this.#permits.set(request.hold, request.permits)
        })
    }

    /**
     * The limit and the weight with which a semaphore's hold was requested. Both are 0 for the hold of a plain lock.
     * @param {Hold} hold
     */
    permitsOf (hold) {
        return decodePermits(this.#permits.get(hold) ?? 0)
    }

    /**
     * @param {Request} request
     * @param {boolean} [isClosing]
     * @returns {Promise<never> | undefined} while disconnected, rejects with ERR_CONNECT, which becomes the `cause` of the caller's ERR_TIMEOUT
     */
    cancel (request, isClosing) {
        super.cancel(request)
        const failure = this.#link.failure()
        return failure === undefined || isClosing ? undefined : Promise.reject(failure)
    }

    /**
     * While disconnected, the release rejects but still frees the lock, as it would on a real server, where the package retries in the background.
     * The next waiter gets its grant at the reconnect.
     * @param {Hold} hold
     */
    release (hold) {
        const failure = this.#link.failure()
        if (failure === undefined)
            return super.release(hold)
        hold.end(RELEASED, failure)
        return super.release(hold).then(() => Promise.reject(failure))
    }

    /** @param {Hold} hold */
    lose (hold) {
        hold.lose(lost(hold.name, "the test server has ended the hold"))
        return super.release(hold)
    }

    async query () {
        this.#link.onUse?.(this.session)
        this.#link.check()
        return super.query()
    }

    async queryHolders () {
        this.#link.onUse?.(this.session)
        this.#link.check()
        return super.queryHolders()
    }

    async queryInBackground () {
        this.#link.check()
        return super.queryInBackground()
    }

    /** @returns {Promise<Array<[ id: string, seen: object ]>>} */
    async queryAll () {
        this.#link.check()
        const { prefix } = this.#link.store
        return (await super.queryAll()).filter(([ id ]) => id.startsWith(prefix)).map(([ id, seen ]) => [ id.slice(prefix.length), seen ])
    }

    /**
     * @param {string} id
     * @param {number} period
     */
    async raiseMark (id, period) {
        this.#link.check()
        if (period > 0)
            this.#link.store.marked.add(id)
        return super.raiseMark(this.#link.store.prefix + id, period)
    }

    async listMarks () {
        this.#link.check()
        return await readMarks(this, [ ...this.#link.store.marked ])
    }

    /** @param {string} id */
    async clearMark (id) {
        this.#link.check()
        return super.clearMark(this.#link.store.prefix + id)
    }

    /** @param {import("../model.js").RecordOperation} operation */
    async reservations (operation) {
        this.#link.check()
        return this.#link.store.records.perform(operation)
    }

    /** @param {import("../model.js").RecordOperation} operation */
    async runs (operation) {
        this.#link.check()
        return this.#link.store.runs.perform(operation)
    }

    /** @param {Hold[]} holds */
    close (holds) {
        this.#link.clients.delete(this.session)
        this.#link.store.models.delete(this)
        return super.close(holds)
    }
}

module.exports = { TestModel }
