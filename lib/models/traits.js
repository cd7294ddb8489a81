// @ts-check
"use strict"

/**
 * What a manager must know of a model, beyond its interface.
 * @typedef {object} Traits
 * @property {boolean} opensAtOnce whether `openWith()` needs no other model. Such a model has the shortcut `direct()`
 * @property {boolean} isRemote whether each request is an exchange with a server
 * @property {number} spareSessions how many names stay open although nobody uses them
 * @property {number} slack how many more may gather, to be closed together
 */

/** A table that processes share has room for 64 ids for each of its threads, and for as many texts, of which a name may need two. */
const SHARED_TABLE = { opensAtOnce: false, isRemote: false, spareSessions: 8, slack: 8 }

/** @type {Record<string, Traits>} */
const TRAITS = {
    // Spare sessions would only be in the way of the shortcut.
    spm: { opensAtOnce: true, isRemote: false, spareSessions: 0, slack: 0 },
    mpm: SHARED_TABLE,
    lpm: SHARED_TABLE,
    // A name costs nothing to open, and hundreds that stay are work for the garbage collector. Closing each by itself costs 2 % of a pair on Redis.
    rpm: { opensAtOnce: false, isRemote: true, spareSessions: 0, slack: 16 }
}

/** A server that knows locks only by number has to be asked for them by their names. */
const HASHING = { ...TRAITS.rpm, spareSessions: 256 }

/**
 * @param {{ model: string, hashesNames?: boolean }} target what a manager's URL means
 * @returns {Traits}
 */
const traitsOf = ({ model, hashesNames }) => hashesNames ? HASHING : TRAITS[model]

module.exports = { traitsOf }
