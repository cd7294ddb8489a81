// @ts-check
"use strict"

const native = require("../../addon/native.js")

/** The fields of a stamp, eight bytes each. */
const HANDLE = 0, SINCE = 1, TOKEN = 2, FIELDS = 3

/**
 * On the fast path of `spm:`, JavaScript takes a free lock by changing its word (32 bits in shared memory), so the addon sees no request.
 * A stamp records the fencing token and the start of such a hold in shared memory, where `query()` of any thread finds them.
 * An instance has the stamps of one chunk, which is a block of words. See `crates/local/src/local/stamps.rs`.
 */
class Stamps {
    #numbers
    #tokens
    #lastToken

    /** @param {number} chunk the number of a chunk whose words this thread has access to */
    constructor (chunk) {
        const { stamps, lastToken } = /** @type {import("../../addon/generated.js").Stamps} */ (native.localStamps(chunk))
        this.#numbers   = new Float64Array(stamps)
        this.#tokens    = new BigUint64Array(stamps)
        this.#lastToken = new BigUint64Array(lastToken)
    }

    /**
     * Writes the stamp of a hold that has just taken the word. Another thread may have stolen the lock since then, and got a smaller token
     * than this lost hold now gets. So the caller must verify the hold before its token is used.
     * @param {number} offset of the word
     * @param {number} handle the addon's number of the mutex that holds the lock
     * @returns {bigint} the fencing token
     */
    write (offset, handle) {
        const at = offset * FIELDS
        const token = BigInt.asUintN(64, Atomics.add(this.#lastToken, 0, 1n) + 1n)
        this.#tokens[at + TOKEN]   = token
        // eslint-disable-next-line no-restricted-properties -- `query()` shows this time to people, so it is the wall clock's
        this.#numbers[at + SINCE]  = Date.now()
        this.#numbers[at + HANDLE] = handle
        return token
    }

    /** @param {number} offset of the word */
    erase (offset) {
        this.#numbers[offset * FIELDS + HANDLE] = 0
    }
}

/** @type {Stamps[]} */
const chunks = []

/** @param {number} chunk */
const stampsOf = (chunk) => chunks[chunk] ??= new Stamps(chunk)

module.exports = { stampsOf }
