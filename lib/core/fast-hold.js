// @ts-check
"use strict"

/*
 * The fast path of `acquire()` without a server. Each lock has a word: 32 bits of shared memory, through which JavaScript takes and frees an uncontended
 * lock without calling the addon. A fast hold is a hold that was taken this way and has no `Hold` object yet.
 */

/** The `key` of a hold that is recorded only in the lock's word. The key of any other hold is the number of its request in a lock table or at a server. */
const BY_WORD = -1

/** The argument of `model.verify()` for a fast hold, which has no `Hold` to pass. */
const WORD = Object.freeze({ key: BY_WORD })

/**
 * The fast hold of one session (an open mutex), if it has one. An `acquire()` without options sets the lock's word, and its `release()` resets the word.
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
     * @param {true | { hold?: import("./hold.js").Hold }} [taker] the request, if the call had to wait. `promote()` sets its `hold`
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

    /**
     * Ends the fast hold if the lock was taken from it and this thread has not been told yet. A request calls this before it records its own grant. The
     * lost hold then stands before the new one in `session.unreleased`, so the next `release()` reports the loss.
     */
    verify () {
        if (this.#taker !== undefined)
            this.#session.model.verify(WORD)
    }

    /**
     * Ends as lost every hold of the session that was taken through the word: the fast hold, and any `Hold` with the key `BY_WORD`.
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
