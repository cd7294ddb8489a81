// @ts-check
"use strict"

const BITS = 2 ** 20
/** The first bits, up to this many, are kept in a `Set`. Most tests use a few names, and so never allocate the bit array of 128 KB. */
const MOST_LISTED = 1024

/**
 * The number of an id's bit in the filter, by the hash function FNV-1a.
 * @param {string} id
 */
function bitOf (id) {
    let hash = 0x811c9dc5
    for (let index = 0; index < id.length; index++)
        hash = Math.imul(hash ^ id.charCodeAt(index), 0x01000193)
    return (hash >>> 0) % BITS
}

/** A set of ids in bounded memory: a Bloom filter with one hash. `mayHave()` is true for each added id, and may be true for other ids. */
class IdFilter {
    /** @type {Set<number>} the bits that were set first */
    #listed = new Set()
    /** @type {Uint8Array | undefined} all later bits */
    #bytes

    /** @param {string} id */
    add (id) {
        const bit = bitOf(id)
        if (this.#listed.size < MOST_LISTED)
            this.#listed.add(bit)
        else
            (this.#bytes ??= new Uint8Array(BITS / 8))[bit >> 3] |= 1 << (bit & 7)
    }

    /** @param {string} id */
    mayHave (id) {
        const bit = bitOf(id)
        return this.#listed.has(bit) || this.#bytes !== undefined && (this.#bytes[bit >> 3] & 1 << (bit & 7)) !== 0
    }
}

module.exports = { IdFilter }
