// @ts-check
"use strict"

const { setTimeout: sleep } = require("node:timers/promises")
const { verdict } = require("./exit.js")
const { MAX_DELAY } = require("../input/limits.js")

/** The pause between two attempts doubles from the first to the longest, in milliseconds. Each refused login costs PostgreSQL a process. */
const FIRST_PAUSE = 250, LONGEST_PAUSE = 2000

/** @param {any} error */
const isOutage = (error) => error?.code === "ERR_CONNECT"

/**
 * Opens the mutex, and keeps trying while its server is out of reach and the time lasts. The first attempt always runs to its end.
 * @param {{ open: () => Promise<void> }} mutex
 * @param {number} timeout in milliseconds
 * @param {import("./say.js").Speaker} speaker
 * @returns {Promise<number>} how many milliseconds of `timeout` are left
 * @throws the error of the last attempt that has ended
 */
async function awaitServer (mutex, timeout, speaker) {
    const deadline = performance.now() + timeout, left = () => Math.max(0, deadline - performance.now())
    const attempt = () => mutex.open().then(() => undefined, (/** @type {unknown} */ error) => error)
    let failure = await attempt()
    if (failure === undefined)
        return timeout
    if (isOutage(failure) && left() > 0)
        speaker.say(`waiting for the server: ${verdict(failure).message}`)
    const timeIsOver = sleep(Math.min(left(), MAX_DELAY), true, { ref: false })
    for (let backoff = FIRST_PAUSE; isOutage(failure); backoff = Math.min(2 * backoff, LONGEST_PAUSE)) {
        // Pauses shrink as the deadline nears, so that an attempt still has time to log in if a distant server comes back late.
        const pause = Math.max(FIRST_PAUSE, Math.min(backoff, left() / 2))
        const outcome = await Promise.race([ timeIsOver, sleep(pause).then(attempt) ])
        if (outcome === true)
            break
        failure = outcome
    }
    if (failure !== undefined)
        throw failure
    return left()
}

module.exports = { awaitServer }
