// @ts-check
"use strict"

/* Waits with a time limit: for the holds of a mutex or manager that closes, or for any promise. */

const { REAL_TIME } = require("../host/clock.js")

/**
 * Withdraws the requests of these sessions, and waits for their holds to end. The sessions' owner must refuse new calls.
 * @param {Array<import("./session.js").Session>} sessions
 * @param {number} limit the longest wait, in milliseconds
 * @returns {Promise<void>}
 */
const drain = (sessions, limit) => within(Promise.all(sessions.map((session) => session.drain())), limit, sessions[0]?.clock)

/**
 * Resolves when `end` does, or after `limit` milliseconds if that comes first.
 * @param {Promise<unknown>} end never rejects
 * @param {number} limit the longest wait for it, in milliseconds
 * @returns {Promise<void>}
 */
function within (end, limit, clock = REAL_TIME) {
    return new Promise((resolve) => {
        const timer = clock.setTimeout(resolve, limit)
        end.then(() => {
            clock.clearTimeout(timer)
            resolve()
        })
    })
}

module.exports = { drain, within }
