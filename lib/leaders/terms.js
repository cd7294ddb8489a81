// @ts-check
"use strict"

/** @typedef {{ name: string }} Hold */

/** @type {readonly Hold[]} */
const NONE = []

/** The holds of a manager's running terms of `lead()`, by name. A name can have several: a lost term's function may still run beside the next term. */
class Terms {
    /** @type {Map<string, readonly Hold[]>} */
    #byName = new Map()

    /** @param {string} name */
    of (name) {
        return this.#byName.get(name) ?? NONE
    }

    /** @param {Hold} hold */
    has (hold) {
        return this.of(hold.name).includes(hold)
    }

    /** @param {Hold} hold */
    add (hold) {
        this.#byName.set(hold.name, [ ...this.of(hold.name), hold ])
    }

    /** @param {Hold} hold */
    delete (hold) {
        const others = this.of(hold.name).filter((other) => other !== hold)
        if (others.length > 0)
            this.#byName.set(hold.name, others)
        else
            this.#byName.delete(hold.name)
    }
}

module.exports = { Terms }
