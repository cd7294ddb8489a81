// @ts-check
"use strict"

/** The minimum number of deletions before the map is copied again. */
const DELETIONS = 256

/**
 * A `Map` for short-lived entries, such as one for each lock call, that lets the garbage collector free them early.
 *
 * V8 replaces the hash table of a `Map` after some deletions. The replaced table keeps its entries and points to its successor. Once one table has reached
 * the heap's old generation, it keeps all its successors and their entries alive, so they are promoted to the old generation too. A copy of the map starts
 * with a table to which no earlier one points, so this class copies its map now and then.
 * @template Key, Value
 */
class ChurnMap {
    /** @type {Map<Key, Value>} */
    #map = new Map()
    #deletions = 0

    get size () {
        return this.#map.size
    }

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

    /** Delete nothing during the iteration: `delete()` may replace the map, and the iterator would go on over the old one. */
    values () {
        return this.#map.values()
    }
}

module.exports = { ChurnMap }
