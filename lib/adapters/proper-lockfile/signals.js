// @ts-check
"use strict"

// Cleanup before a signal ends the process. A signal that the program handles itself ends nothing, and is left alone.

const { constants } = require("node:os")

const SIGNALS = /** @type {const} */ ([ "SIGHUP", "SIGINT", "SIGTERM" ])
/** Marks the listeners of every copy of this file. */
const CLEANS_UP = Symbol.for("ipc-mutex cleans up")

/**
 * Whether the program listens for a signal. The listeners of the package signal-exit (3 and 4) do not count: they end the process once they are alone.
 * @param {NodeJS.Signals} signal
 */
function isHandled (signal) {
    const emitters = [ Reflect.get(process, "__signal_exit_emitter__"), Reflect.get(globalThis, Symbol.for("signal-exit emitter")) ]
    const ofSignalExit = emitters.reduce((sum, emitter) => sum + (emitter?.count ?? 0), 0)
    return process.listeners(signal).filter((listener) => !(CLEANS_UP in listener)).length > ofSignalExit
}

/**
 * Calls `giveBack` when a signal is about to end the process. The listeners stay for good: removing one would drop a signal that waits for the event loop.
 * @param {() => boolean} giveBack returns whether any lock was held
 */
function beforeFatalSignal (giveBack) {
    for (const signal of SIGNALS) {
        const listener = () => {
            if (isHandled(signal))
                return
            // Process 1 of a container survives its own signal, and must not work on without its locks.
            if (giveBack())
                process.nextTick(() => process.exit(128 + constants.signals[signal]))
            process.removeListener(signal, listener)
            // Windows cannot send SIGHUP.
            if (process.listenerCount(signal) === 0)
                process.kill(process.pid, process.platform === "win32" ? "SIGTERM" : signal)
        }
        // First, because a listener of once() is gone after its call.
        process.prependListener(signal, Object.assign(listener, { [CLEANS_UP]: true }))
    }
}

module.exports = { beforeFatalSignal }
