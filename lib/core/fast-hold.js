// @ts-check
"use strict"

/** The key of a hold that exists only in the lock's word. Other holds have a ticket of a lock table, or a request number at a server. */
const BY_WORD = -1

/** Stands in for the missing `Hold` when the model verifies a fast hold. */
const WORD = Object.freeze({ key: BY_WORD })

/**
 * The hold of a plain `acquire()` that only changed the lock's word, and has no `Hold` object. A plain `release()` changes the word back.
 * Any other call that needs the hold runs `promote()` first, so a session deals only with `Hold` objects.
 */
class FastHold {
    #session
    /** @type {true | { hold?: import("./hold.js").Hold } | undefined} */
    #taker

    /** @param {import("./session.js").Session} session */
    constructor (session) {
        this.#session = session
    }

    get isTaken () {
        return this.#taker !== undefined
    }

    /**
     * Records that the model has taken the word.
     * @param {true | { hold?: import("./hold.js").Hold }} [taker] a request that waited; receives the `Hold` on promotion
     * @returns {true}
     */
    begin (taker = true) {
        this.#taker = taker
        return true
    }

    /** Records that the model is freeing the word. */
    end () {
        this.#taker = undefined
    }

    /** Turns the fast hold, if there is one, into the session's newest `Hold`. */
    promote () {
        const taker = this.#taker
        if (taker === undefined)
            return
        this.#taker = undefined
        const hold = this.#session.hold(BY_WORD)
        this.#session.unreleased.push(hold)
        if (taker !== true)
            taker.hold = hold
    }

    /** Ends the fast hold if it was lost without notice. Runs before each grant, so that the next `release()` reports the older hold. */
    verify () {
        if (this.#taker !== undefined)
            this.#session.model.verify(WORD)
    }

    /**
     * Ends every hold by the word, promoted or not. There may be two: an earlier theft can have gone unnoticed.
     * @param {Error} error
     */
    lose (error) {
        this.promote()
        for (const hold of this.#session.holds)
            if (hold.key === BY_WORD)
                hold.lose(error)
    }
}

module.exports = { BY_WORD, FastHold }
