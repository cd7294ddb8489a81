// @ts-check
"use strict"

/*
 * The rules of reservations, for all stores. Each name has one stored record, and each write is a compare-and-swap (`turn.swap()`): it succeeds only if the
 * record still has the version on which the decision was based. Otherwise the answer has the record's present state, and the rule decides again. So a write
 * that is repeated or late cannot replace or delete a later reservation.
 *
 * A `Turn` is one call's access to the record. `turn.known` is an answer of the store that is recent enough for this call, if there is one.
 */

/** @typedef {import("./record.js").State} State */
/** @typedef {import("./turn.js").Turn} Turn */

/**
 * Reserves a name that is free, whose reservation has ended, or that the same owner has. Without `turn.known`, it does not read first, but tries a write
 * that expects no record.
 * @param {Turn} turn
 * @param {{ owner: string, ms: number }} wanted
 * @returns {Promise<{ state: State, isGranted: boolean, isNew: boolean }>} the state is the other owner's if the name is not granted
 */
async function take (turn, { owner, ms }) {
    for (let state = turn.known?.state; ;) {
        const live = state?.isLive ? state : undefined
        if (live !== undefined && live.owner !== owner)
            return { state: live, isGranted: false, isNew: false }
        const sight = await turn.swap(state, { owner, ms, token: live?.token })
        state = sight.state
        if (sight.swapped)
            return { state: /** @type {State} */ (state), isGranted: true, isNew: live === undefined }
    }
}

/**
 * @param {Turn} turn
 * @returns {Promise<State | undefined>} the reservation that has not ended, if any
 */
async function look (turn) {
    const { state } = turn.known ?? await turn.read()
    return state?.isLive ? state : undefined
}

/**
 * @param {Turn} turn
 * @param {State} own the last state that the caller knows
 * @param {boolean} mayHaveEnded whether the reservation may have expired, by the caller's clock. If so, the record is read first: an expired record may
 *     still be stored, and a swap alone would revive it
 * @param {number} ms
 * @returns {Promise<State | undefined>} undefined if the reservation has ended
 */
async function extend (turn, own, mayHaveEnded, ms) {
    const { owner, token } = own
    for (let state = mayHaveEnded ? await look(turn) : own; state?.isLive && state.token === token;) {
        const sight = await turn.swap(state, { owner, ms, token })
        if (sight.swapped)
            return sight.state
        state = sight.state
    }
    return undefined
}

/**
 * @param {Turn} turn
 * @param {State} own the last state that the caller knows
 * @param {boolean} mayHaveEnded whether the reservation may have expired, by the caller's clock. If the deletion was retried and the record is gone, the
 *     first attempt may have deleted it and lost its reply. This estimate then decides the result
 * @returns {Promise<boolean>} false if the reservation had ended
 */
async function release (turn, own, mayHaveEnded) {
    for (let state = /** @type {State | undefined} */ (own); state?.token === own.token;) {
        const sight = await turn.swap(state, undefined)
        if (sight.swapped)
            return sight.now < state.end
        state = sight.state
    }
    return turn.hasRepeated && !mayHaveEnded
}

module.exports = { extend, look, release, take }
