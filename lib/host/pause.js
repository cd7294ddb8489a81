// @ts-check
"use strict"

/**
 * The pause that follows `pause` in a series of attempts: twice as long, up to `longest`.
 * @param {number} pause in milliseconds
 * @param {number} longest in milliseconds
 */
const nextPause = (pause, longest) => Math.min(2 * pause, longest)

module.exports = { nextPause }
