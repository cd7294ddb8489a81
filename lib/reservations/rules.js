// @ts-check
"use strict"

/*
 * The rules of reservations, for all stores. Each write expects the version on which its decision rests, and a conflict shows the state to decide on anew.
 * So a write that is repeated or late cannot replace or delete a later reservation.
 */

/** @typedef {import("./record.js").State} State */
/** @typedef {import("./turn.js").Turn} Turn */

/**
 * Takes a name that is free, has ended, or is the same owner's. Assumes that the record is absent unless the turn knows better.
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
 * @param {boolean} mayHaveEnded by the caller's estimate. A swap alone would bring it back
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
 * @param {boolean} mayHaveEnded by the caller's estimate, which decides the result if the reply to the deletion was lost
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
