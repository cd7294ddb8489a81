// @ts-check
"use strict"

/*
 * The number of thefts in the lock table of `spm:`, in shared memory. Another thread can end a hold only by a theft, and the addon counts each theft before
 * its thief learns of the grant. So a hold is still valid if this number has not changed since before the table granted or confirmed that hold.
 */

const native = require("../../addon/native.js")

const memory = native.localThefts(), count = memory && new Int32Array(memory)

/** @type {() => number} */
const thefts = count === undefined ? native.localLossEpoch : () => Atomics.load(count, 0)

module.exports = { thefts }
