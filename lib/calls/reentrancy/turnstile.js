// @ts-check
"use strict"

/*
 * With the option `reentrant`, the calls that are nested in one `withLock()` must still exclude each other. A turnstile is the in-memory readers-writer
 * lock by which they do so. A call for several names needs a turnstile for each. It enters all of them at once or none, so it never occupies one while it
 * waits for another.
 */

/** The running and the waiting nested calls for one name of one enclosing `withLock()`. */
class Turnstile {
    /** @type {Set<Turn>} */
    inside = new Set()
    /** @type {Set<Turn>} oldest first */
    waiting = new Set()

    /** @param {Turn} turn */
    hasRoomFor (turn) {
        const [ first ] = this.inside
        return first === undefined || first.isShared && turn.isShared
    }

    /** Admits waiters in their order, except those that another turnstile keeps out. */
    advance () {
        for (const turn of this.waiting) {
            if (!this.hasRoomFor(turn))
                return
            turn.tryToEnter()
        }
    }
}

/** One nested call at its turnstiles. It waits, is inside them while its function runs, and then leaves. */
class Turn {
    #turnstiles
    #onEnter
    isInside = false

    /**
     * @param {Turnstile[]} turnstiles
     * @param {boolean} isShared
     * @param {() => void} onEnter
     */
    constructor (turnstiles, isShared, onEnter) {
        this.#turnstiles = turnstiles
        this.#onEnter    = onEnter
        this.isShared    = isShared
        turnstiles.forEach(({ waiting }) => waiting.add(this))
        turnstiles.forEach((turnstile) => turnstile.advance())
    }

    tryToEnter () {
        if (!this.#turnstiles.every((turnstile) => turnstile.hasRoomFor(this)))
            return
        for (const { waiting, inside } of this.#turnstiles) {
            waiting.delete(this)
            inside.add(this)
        }
        this.isInside = true
        this.#onEnter()
    }

    /** Removes the call from its turnstiles, whether it waits or is inside, and admits the next waiters. */
    leave () {
        for (const { waiting, inside } of this.#turnstiles) {
            waiting.delete(this)
            inside.delete(this)
        }
        this.#turnstiles.forEach((turnstile) => turnstile.advance())
    }
}

module.exports = { Turn, Turnstile }
