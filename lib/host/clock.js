// @ts-check
"use strict"

const timing = require("./timing.js")

/**
 * A source of time and timers, which measures the durations that a caller gives, such as `timeout` and `maxHold`. All times are in milliseconds.
 * @typedef {object} Clock
 * @property {() => number} now
 * @property {(call: (argument: any) => void, delay: number, argument?: any) => any} setTimeout
 * @property {(timer: any) => void} clearTimeout
 */

/** @type {Clock} */
const REAL_TIME = { now: timing.now, setTimeout: timing.setTimeout, clearTimeout: timing.clearTimeout }

/**
 * @param {object} target a parsed URL. Only the URL of a test server from `ipc-mutex/testing` can have a clock of its own
 * @returns {Clock}
 */
const clockOf = (target) => /** @type {{ clock?: Clock }} */ (target).clock ?? REAL_TIME

module.exports = { REAL_TIME, clockOf }
