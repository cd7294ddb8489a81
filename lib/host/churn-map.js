// @ts-check
"use strict"

/** The fewest deletions between two copies. */
const DELETIONS = 256

/**
 * A map whose entries come and go with each call.
 *
 * V8 replaces the table of a `Map` after some deletions. The old table keeps its entries and points to the new one. Once a table is in the old generation,
 * that chain carries all later entries there too. Copying the map now and then ends the chain.
 * @template Key, Value
 */
class ChurnMap {
    /** @type {Map<Key, Value>} */
    #map = new Map()
    #deletions = 0

    /** @param {Key} key */
    has (key) {
        return this.#map.has(key)
    }

    /** @param {Key} key */
    get (key) {
        return this.#map.get(key)
    }

    /**
     * @param {Key} key
     * @param {Value} value
     */
    set (key, value) {
        this.#map.set(key, value)
    }

    /** @param {Key} key */
    delete (key) {
        this.#map.delete(key)
        if (++this.#deletions > DELETIONS + 8 * this.#map.size) {
            this.#deletions = 0
            this.#map = new Map(this.#map)
        }
    }

    /** Delete nothing during the iteration. */
    values () {
        return this.#map.values()
    }
}

module.exports = { ChurnMap }
