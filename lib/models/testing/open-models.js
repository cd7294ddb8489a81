// @ts-check
"use strict"

/** @typedef {import("./model.js").TestModel} TestModel */

/** The open `TestModel`s of a test server, one for each lock that a mutex or manager has open. They are indexed by name, without a manager's prefix. */
class OpenModels {
    /** @type {Set<TestModel>} in the order of their opening */
    #all = new Set()
    /** @type {Map<string, Set<TestModel>>} */
    #byName = new Map()

    /** @param {TestModel} model */
    add (model) {
        const { name } = model.session
        this.#all.add(model)
        this.#byName.set(name, (this.#byName.get(name) ?? new Set()).add(model))
    }

    /** @param {TestModel} model */
    delete (model) {
        const { name } = model.session, named = this.#byName.get(name)
        this.#all.delete(model)
        if (named?.delete(model) && named.size === 0)
            this.#byName.delete(name)
    }

    /**
     * The sessions (open mutexes, or names that a manager uses) that hold a lock or a permit by this name.
     * @param {string} name
     */
    holdersOf (name) {
        return [ ...this.#byName.get(name) ?? [] ].map(({ session }) => session).filter(({ hasHolds }) => hasHolds)
    }

    [Symbol.iterator] () {
        return this.#all.values()
    }
}

module.exports = { OpenModels }
