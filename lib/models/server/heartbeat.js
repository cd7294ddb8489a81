// @ts-check
"use strict"

const native = require("../../addon/native.js")
const { clearTimeout, setTimeout } = require("../../host/timing.js")

/** The longest time between two heartbeats, in milliseconds. */
const LONGEST_INTERVAL = 1000

/**
 * Implements JavaScript's side of `maxStall`: a timer tells the addon regularly that this thread's event loop is not blocked.
 * The timer keeps no process alive. crates/runtime/src/stall.rs has the watchdog.
 * @param {number} mutex the addon's number of an open mutex
 * @param {number} maxStall in milliseconds
 * @returns {() => void} stops the heartbeat
 */
function startHeartbeat (mutex, maxStall) {
    const interval = Math.min(Math.ceil(maxStall / 4), LONGEST_INTERVAL)
    /** @type {NodeJS.Timeout} */
    let timer
    const beat = () => {
        // The deadline includes `interval`, because the event loop may run until just before the next heartbeat, and must then still get all of `maxStall`.
        native.remoteHeartbeat(mutex, Math.ceil(maxStall) + interval)
        timer = setTimeout(beat, interval)
        // A test's fake `setTimeout()` may return a number, which has no `unref()`.
        timer.unref?.()
    }
    beat()
    return () => clearTimeout(timer)
}

module.exports = { startHeartbeat }
