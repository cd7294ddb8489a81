// @ts-check
"use strict"

const realm = require("./realm.js")

/** The key of the controller on `process`. All copies of the package share it, so it must stay an `AbortController`. */
const KEY = Symbol.for("ipc-mutex: the process stops")

/**
 * The controller that `onShutdown()` aborts at a signal, before it calls the application's functions.
 * @returns {AbortController}
 */
const processStop = () => /** @type {any} */ (realm.process)[KEY] ??= new realm.AbortController()

module.exports = { processStop }
