// @ts-check
"use strict"

const BITS = 2 ** 20

/** @param {string} id gets its bit by the hash FNV-1a */
function bitOf (id) {
    let hash = 0x811c9dc5
    for (let index = 0; index < id.length; index++)
        hash = Math.imul(hash ^ id.charCodeAt(index), 0x01000193)
    return (hash >>> 0) % BITS
}

/** A set of ids in fixed memory: a Bloom filter with one hash. It forgets no id, but may claim one that was never added. */
class IdFilter {
    #bytes = new Uint8Array(BITS / 8)

    /** @param {string} id */
    add (id) {
        const bit = bitOf(id)
        this.#bytes[bit >> 3] |= 1 << (bit & 7)
    }

    /** @param {string} id */
    mayHave (id) {
        const bit = bitOf(id)
        return (this.#bytes[bit >> 3] & 1 << (bit & 7)) !== 0
    }
}

module.exports = { IdFilter }
