// @ts-check
"use strict"

/**
 * The cell into which a call of a lock table writes the fencing token of the one request that it grants. That saves a second call for the token.
 * Read the cell directly after the call: any foreign code in between may make a call that overwrites it.
 */
const carriedToken = new BigUint64Array(1)

module.exports = { carriedToken }
