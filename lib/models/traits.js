// @ts-check
"use strict"

/* How the models differ for a manager. A model is the JavaScript side of one kind of URL, and a session is a name that a manager has open. */

/**
 * What a manager must know of a model, beyond its interface.
 * @typedef {object} Traits
 * @property {boolean} opensAtOnce whether `openWith()` needs no other open model. Such a model also has `direct()`, a fast path that opens no session
 * @property {boolean} isRemote whether each request is an exchange with a server
 * @property {number} spareSessions how many unused sessions stay open
 * @property {number} slack how many further unused sessions may accumulate, before they are closed together
 */

/**
 * The traits of a lock table in shared memory. It keeps few spare sessions, because up to 1,024 threads share its fixed room.
 * That leaves 64 ids and 64 blocks of text for each thread, and one name may need two blocks.
 */
const SHARED_TABLE = { opensAtOnce: false, isRemote: false, spareSessions: 8, slack: 8 }

/** @type {Record<string, Traits>} */
const TRAITS = {
    // No spare sessions: an open session would keep its name from taking the fast path `direct()`.
    spm: { opensAtOnce: true, isRemote: false, spareSessions: 0, slack: 0 },
    mpm: SHARED_TABLE,
    lpm: SHARED_TABLE,
    // No spare sessions: opening one costs nothing, and hundreds that stay open are work for the garbage collector.
    // They are closed in groups, because closing each at once adds 2 % to a lock and its release on Redis.
    rpm: { opensAtOnce: false, isRemote: true, spareSessions: 0, slack: 16 }
}

/**
 * The traits of a server that stores only hashes of names. It cannot list names, so a query asks it about the names of the open sessions.
 * Spare sessions keep recently used names among those.
 */
const HASHING = { ...TRAITS.rpm, spareSessions: 256 }

/**
 * @param {{ model: string, hashesNames?: boolean }} target what a manager's URL means
 * @returns {Traits}
 */
const traitsOf = ({ model, hashesNames }) => hashesNames ? HASHING : TRAITS[model]

module.exports = { traitsOf }
