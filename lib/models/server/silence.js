// @ts-check
"use strict"

const { now, setTimeout, clearTimeout } = require("../../host/timing.js")

/** How often the socket is looked at within the limit. */
const LOOKS = 10

/**
 * Calls `listener` once, when the socket has received nothing for `limit` milliseconds, or for a tenth less. Keeps no process alive.
 * `socket.setTimeout()` would restart its timer at each read and write, which costs a twentieth of a lock.
 * @param {import("node:net").Socket} socket
 * @param {number} limit
 * @param {() => void} listener
 */
function onSilence (socket, limit, listener) {
    let bytes = 0, looked = now(), heard = looked
    /** @type {NodeJS.Timeout} */
    let timer
    const schedule = () => {
        timer = setTimeout(look, limit / LOOKS)
        // A fake timer may be a number.
        timer.unref?.()
    }
    const look = () => {
        // New bytes count from the look before: the process may have been frozen since they came.
        if (socket.bytesRead !== bytes)
            heard = looked
        bytes = socket.bytesRead
        looked = now()
        if (looked - heard >= limit)
            listener()
        else
            schedule()
    }
    schedule()
    socket.once("close", () => clearTimeout(timer))
}

module.exports = { onSilence }
