"use strict"

/**
 * The pauses between tries (milliseconds), as the package retry makes them of its options.
 * @param {number | number[] | object} [given] how many tries after the first, the pauses themselves, or
 *   `retries` (10), `factor` (2), `minTimeout` (1000), `maxTimeout` (no limit), `randomize` (false), `forever`, `maxRetryTime`
 */
function* delays (given = 0) {
    if (Array.isArray(given))
        return yield* given.map(Number)
    const options = typeof given === "number" ? { retries: given } : given
    const { retries, factor, minTimeout, maxTimeout, randomize, forever } = { retries: 10, factor: 2, minTimeout: 1000, maxTimeout: Infinity, ...options }
    if (minTimeout > maxTimeout)
        throw new Error("minTimeout is greater than maxTimeout")
    for (let tried = 0; forever || tried < retries; tried++) {
        const pause = (randomize ? Math.random() + 1 : 1) * minTimeout * factor ** (retries >= 1 ? tried % retries : 0)
        yield Math.min(Math.round(pause), maxTimeout) || 0
    }
}

/** @returns {(error: Error) => Error} takes the error of each try, and gives the one to tell: the most frequent, and of those the latest */
function tally () {
    const counts = new Map()
    let main
    return (error) => {
        const count = (counts.get(error.message) ?? 0) + 1
        counts.set(error.message, count)
        if (main === undefined || count >= counts.get(main.message))
            main = error
        return main
    }
}

module.exports = { delays, tally }
