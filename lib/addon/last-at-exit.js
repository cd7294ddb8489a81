// @ts-check
"use strict"

/* Keeps a listener of the process's "exit" event behind the listeners that the program adds later. */

const { inMainRealm, process } = require("../host/realm.js")

/** Marks the exit listeners of all copies of the package. Without it, two such listeners would take turns moving to the end of the list forever. */
const LAST = Symbol.for("ipc-mutex: last at exit")

/**
 * The source of a function that makes a listener of "newListener". That listener moves `listener` to the end when the program adds an exit listener.
 * It waits for the next tick, because "newListener" is emitted before the new listener is in the list.
 * The source is compiled in the main realm. The listener stays for the life of the process, so a function of this file would keep the sandbox
 * of a test runner from being garbage-collected.
 */
const MOVER = `(process, listener, LAST) => (event, added) => {
    if (event === "exit" && !(LAST in added))
        process.nextTick(() => process.off("exit", listener).on("exit", listener))
}`

/**
 * Calls `listener` at the exit of the process, after the other listeners, except for those that are added in the same tick as the exit.
 * @param {() => void} listener
 */
function lastAtExit (listener) {
    process.on("exit", Object.assign(listener, { [LAST]: true }))
    process.on("newListener", inMainRealm(MOVER)(process, listener, LAST))
}

module.exports = { lastAtExit }
