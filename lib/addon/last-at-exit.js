// @ts-check
"use strict"

// A module of its own: the listeners stay for the life of the process, and must not keep the rest of the package from being collected.

const { process } = require("../host/realm.js")

/**
 * Calls `listener` at the exit of the process, after the other listeners, except for those that are added in the same tick as the exit.
 * @param {() => void} listener
 */
function lastAtExit (listener) {
    process.on("exit", listener)
    process.on("newListener", (/** @type {string | symbol} */ event, /** @type {unknown} */ added) => {
        // The event comes before the new listener is in the list.
        if (event === "exit" && added !== listener)
            process.nextTick(() => process.off("exit", listener).on("exit", listener))
    })
}

module.exports = { lastAtExit }
