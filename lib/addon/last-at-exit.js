// @ts-check
"use strict"

// A module of its own: the listeners stay for the life of the process, and must not keep the rest of the package from being collected.

const { process } = require("../host/realm.js")

/** Marks the listeners of all copies of the package, which would otherwise move behind each other without end. */
const LAST = Symbol.for("ipc-mutex: last at exit")

/**
 * Calls `listener` at the exit of the process, after the other listeners, except for those that are added in the same tick as the exit.
 * @param {() => void} listener
 */
function lastAtExit (listener) {
    process.on("exit", Object.assign(listener, { [LAST]: true }))
    process.on("newListener", (/** @type {string | symbol} */ event, /** @type {Function} */ added) => {
        // The event comes before the new listener is in the list.
        if (event === "exit" && !(LAST in added))
            process.nextTick(() => process.off("exit", listener).on("exit", listener))
    })
}

module.exports = { lastAtExit }
