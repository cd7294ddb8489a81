// @ts-check
"use strict"

const { now, setTimeout, clearTimeout } = require("../../host/timing.js")

/** How many times the socket's count of received bytes is checked within `limit`. */
const LOOKS = 10

/**
 * Calls `listener` once, when the socket has received nothing for `limit` milliseconds, or up to a tenth earlier. Keeps no process alive.
 * It polls, because `socket.setTimeout()` would restart its timer at each read and write, which adds about 5 % to the cost of a lock.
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
        // A test's fake `setTimeout()` may return a number, which has no `unref()`.
        timer.unref?.()
    }
    const look = () => {
        // New bytes are dated to the previous check, because the process may have been frozen since they came, and the silence may already be long.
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
