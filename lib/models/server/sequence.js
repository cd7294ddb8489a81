"use strict"

const { Member, Members } = require("../../host/members.js")
const { microtask } = require("../../host/timing.js")

class Place extends Member {
    /** Passes the answer on, once there is one. */
    tell = undefined
    /** Whether this and all before it are sure to leave soon. */
    isDue = false
    hasLeft = false

    constructor (key) {
        super()
        this.key = key
    }
}

/**
 * Passes a server's answers on in the order of the requests, as the Web Locks API wants: they are sent in parallel, and overtake each other.
 * A request that has to wait for its lock leaves the sequence for good.
 */
class Sequence {
    #places = new Members()
    #answered

    /** @param {(key: number) => Promise<void>} answered resolves when an overtaken request has its answer, or has to wait */
    constructor (answered) {
        this.#answered = answered
    }

    /** @param {boolean} waits whether the request is known to have to wait: then the others of this step of the program go first */
    enter (place, waits) {
        if (waits)
            microtask(() => this.enter(place, false))
        else if (!place.hasLeft)
            this.#places.add(place)
    }

    /** Calls `tell` when nobody is before `place` any more. */
    answer (place, tell) {
        if (place.among === undefined) {
            this.leave(place)
            return tell()
        }
        place.tell = tell
        const overtaken = []
        for (let each = place; each?.isDue === false; each = each.before) {
            each.isDue = true
            if (each.tell === undefined)
                overtaken.push(each)
        }
        for (const each of overtaken)
            this.#answered(each.key).then(() => this.#pass(each))
        this.#advance()
    }

    /** Tells nobody, as it may be called while a manager closes. If answers wait behind `place`, an `answered` is still to resolve. */
    leave (place) {
        place.hasLeft = true
        this.#places.delete(place)
    }

    #pass (place) {
        if (place.tell === undefined)
            this.leave(place)
        this.#advance()
    }

    #advance () {
        while (this.#places.first?.tell !== undefined) {
            const { first } = this.#places
            this.leave(first)
            first.tell()
        }
    }
}

module.exports = { Place, Sequence }
