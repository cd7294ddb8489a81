// @ts-check
"use strict"

/**
 * Exponential backoff: returns the pause that follows `pause` in a series of attempts. It is twice as long, up to `longest`.
 * @param {number} pause in milliseconds
 * @param {number} longest in milliseconds
 */
const nextPause = (pause, longest) => Math.min(2 * pause, longest)

module.exports = { nextPause }
