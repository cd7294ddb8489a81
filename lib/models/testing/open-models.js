// @ts-check
"use strict"

/** @typedef {import("./model.js").TestModel} TestModel */

/** The open models of a test server, by the name that their callers gave: without a manager's prefix. */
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

    /** @param {string} name gives the sessions that hold a lock or a permit by this name */
    holdersOf (name) {
        return [ ...this.#byName.get(name) ?? [] ].map(({ session }) => session).filter(({ hasHolds }) => hasHolds)
    }

    [Symbol.iterator] () {
        return this.#all.values()
    }
}

module.exports = { OpenModels }
