// @ts-check
"use strict"

/** @type {Array<[ seconds: number, name: string ]>} */
const UNITS = [ [ 86_400, "d" ], [ 3_600, "h" ], [ 60, "min" ], [ 1, "s" ] ]

/**
 * A length of time in its two largest units: `3 min 20 s`.
 * @param {number} milliseconds
 */
function span (milliseconds) {
    let left = Math.max(0, Math.floor(milliseconds / 1000))
    const parts = []
    for (const [ size, name ] of UNITS) {
        const amount = Math.floor(left / size)
        left -= amount * size
        if (amount > 0 || parts.length > 0 || name === "s")
            parts.push(`${amount} ${name}`)
    }
    const [ first, second ] = parts
    return second === undefined || second.startsWith("0 ") ? first : `${first} ${second}`
}

module.exports = { span }
