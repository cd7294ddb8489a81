// @ts-check
"use strict"

/** @typedef {import("../core/hold.js").Hold} Hold */

/**
 * The calls and holds from before `shutdown()`. Calls of several steps are counted as they come. Requests and holds are looked up only at
 * the shutdown, so that they cost nothing until then.
 */
class Work {
    #count = 0
    /** @type {(() => void) | undefined} set by `finish()` */
    #onFinished

    get isIdle () {
        return this.#count === 0
    }

    /** @returns {(() => void) | undefined} to call at the end of the call; undefined if it comes too late to count */
    enter () {
        if (this.#onFinished !== undefined)
            return undefined
        this.#count++
        return this.#leave
    }

    #leave = () => {
        if (--this.#count === 0)
            this.#onFinished?.()
    }

    /**
     * Counts a call until it settles.
     * @template T
     * @param {() => Promise<T>} call
     */
    async during (call) {
        const leave = this.enter()
        try {
            return await call()
        }
        finally {
            leave?.()
        }
    }

    /** @param {import("../core/session.js").Session} session whose present requests and holds count */
    addSession (session) {
        session.model.fastHold?.promote()
        for (const hold of session.holds)
            this.#addHold(hold)
        for (const request of session.requests)
            this.addRequest(request.promise, () => request.hold)
    }

    /**
     * Counts a request, and then the hold that it gets.
     * @template T
     * @param {Promise<T>} answer
     * @param {(answer: T) => Hold | null | undefined} holdOf
     */
    addRequest (answer, holdOf) {
        this.#count++
        answer.then((value) => {
            this.#addHold(holdOf(value))
            this.#leave()
        }, this.#leave)
    }

    /** @param {Hold | null | undefined} hold */
    #addHold (hold) {
        if (hold?.watchEnd(this.#leave))
            this.#count++
    }

    /** @returns {Promise<void>} when the last of the work ends. Later calls do not count. */
    finish () {
        return new Promise((resolve) => { this.#onFinished = resolve })
    }
}

module.exports = { Work }
