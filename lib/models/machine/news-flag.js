// @ts-check
"use strict"

/*
 * Tells from shared memory whether a lock table has news for this thread: a grant, a theft, or the end of all its requests. Each call checks its hold,
 * and there is hardly ever news. `Session::sign_to_news` in crates/local/src/shared_table/session.rs has the rule.
 */

const native = require("../../addon/native.js")

class NewsFlag {
    /** @type {Int32Array | undefined} the sign first, and the first entry of the news last. Undefined where the runtime allows no shared memory */
    #words
    #owner

    /** @param {number} table the addon's number of this thread's session at a table */
    constructor (table) {
        const memory = native.machineNewsFlag(table)
        this.#words = memory && new Int32Array(memory)
        this.#owner = native.machineSign(table)?.[1]
    }

    /** Whether the table must be asked. The sign is read last, because an eviction clears the sign before it empties the news. */
    get isRaised () {
        const words = this.#words
        return words === undefined || Atomics.load(words, words.length - 1) !== 0 || Atomics.load(words, 0) !== this.#owner
    }
}

module.exports = { NewsFlag }
