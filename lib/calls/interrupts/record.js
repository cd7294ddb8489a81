// @ts-check
"use strict"

/* Reads and writes the record of a name's last interrupt. It is stored as a reservation, but only its token matters, which grows with each write. */

const native = require("../../addon/native.js")

/** @typedef {import("../../reservations/turn.js").Turn} Turn */

/** For how many milliseconds the record stays. A process that cannot read it for so long may miss the interrupt. */
const LIFE = 600_000

/** @param {Turn} turn */
const readToken = async (turn) => (turn.known ?? await turn.read()).state?.token ?? 0n

/**
 * One interrupt. It is written at most once, however often its write is repeated: a second write would stop the calls that have come after the first.
 *
 * After a lost reply, a later interrupt may have replaced the record, and nothing tells whether the write had arrived. But the later one has stopped all
 * that this one is for, so this one counts as written just before it. The record is read first, to tell a later interrupt from an old one.
 * @param {() => boolean} [isWanted] is asked before each write. An interrupt that nobody wants any more would stop calls that have begun since
 * @returns {(turn: Turn) => Promise<{ own: bigint, latest: bigint } | undefined>} writes it, and may be called again after a failure. `own` is its place
 *     among the record's tokens, and `latest` the record's present token. Gives undefined if the interrupt is not wanted
 */
function interruption (isWanted) {
    // The owner also makes each body new. Consul keeps the version if a write changes nothing.
    const owner = native.randomUuid()
    /** @type {bigint | undefined} the token that a write was to replace, if that write may have arrived without a reply */
    let doubt
    return async (turn) => {
        for (let { state } = turn.known ?? await turn.read(); isWanted?.() ?? true;) {
            const latest = state?.token ?? 0n, wasInDoubt = doubt !== undefined
            if (state?.owner === owner)
                return { own: latest, latest }
            if (doubt !== undefined && latest > doubt)
                return { own: doubt, latest }
            doubt = latest
            state = (await turn.swap(state, { owner, ms: LIFE }, isWanted)).state
            if (!wasInDoubt && !turn.hasRepeated)
                doubt = undefined
        }
        return undefined
    }
}

module.exports = { interruption, readToken }
