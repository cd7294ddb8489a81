"use strict"

const errors = require("../../errors.js")
const port = require("../../addon/port.js")
const { BY_WORD } = require("../../core/fast-hold.js")

let resolveIt
const capture = (resolve) => { resolveIt = resolve }

/** The end of a call: one microtask behind its answer, in which the hold may have ended again. */
const conclude = (request) => { request.conclude() }

/**
 * What stands in for a `Request` where a thousand callers of one object wait for each other: an `acquire()` without options that waits for its own
 * object's hold, while nobody listens. Only `close()` can withdraw it.
 */
class BareRequest {
    #answer
    #error

    constructor (session) {
        this.session = session
        /** As in Request; the table knows only of one whose object's hold was stolen. */
        this.key     = 0
        this.ticket  = 0
        /** What was granted, once it is more than a lock's word. */
        this.hold    = undefined
        this.promise = new Promise(capture).then(conclude)
        this.#answer = resolveIt
        port.keepAlive()
    }

    get isAsked () {
        return true
    }

    granted (key) {
        port.letGo()
        const { session } = this, { fastHold } = session.model
        fastHold.verify()
        if (key === BY_WORD && !session.isObserved)
            fastHold.begin(this)
        else {
            this.hold = session.hold(key)
            session.unreleased.push(this.hold)
            session.announce(this.hold)
        }
        this.#answer(this)
        return true
    }

    failed (error) {
        port.letGo()
        this.#error = error
        this.#answer(this)
    }

    /** The mutex closes. */
    close () {
        this.failed(this.session.closed())
    }

    /** As in Request. */
    conclude () {
        const { session } = this
        if (this.#error !== undefined)
            throw errors.retraced(this.#error)
        session.model.fastHold.verify()
        if (this.hold !== undefined)
            session.check(this.hold)
    }
}

module.exports = { BareRequest }
