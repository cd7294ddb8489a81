// @ts-check
"use strict"

/* The local queues of re-entrant calls. A call passes all of its turnstiles at once, so it blocks none while it waits for another. */

/** The nested calls for one name of one frame. */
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

/** One call: waiting, then inside, then gone. */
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

    /** Ends the wait, or the stay. */
    leave () {
        for (const { waiting, inside } of this.#turnstiles) {
            waiting.delete(this)
            inside.delete(this)
        }
        this.#turnstiles.forEach((turnstile) => turnstile.advance())
    }
}

module.exports = { Turn, Turnstile }
