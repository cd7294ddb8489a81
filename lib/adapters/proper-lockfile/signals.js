// @ts-check
"use strict"

// Releases locks before a signal ends the process. If the program handles a signal itself, the process goes on, so nothing is released.

const { constants } = require("node:os")

const SIGNALS = /** @type {const} */ ([ "SIGHUP", "SIGINT", "SIGTERM" ])
/** Marks this file's signal listeners, in all copies of the package, so that they are not mistaken for the program's. */
const CLEANS_UP = Symbol.for("ipc-mutex cleans up")

/**
 * Whether the program listens for a signal. The listeners of the package signal-exit (versions 3 and 4) do not count,
 * because they end the process when no other listener is left.
 * @param {NodeJS.Signals} signal
 */
function isHandled (signal) {
    const emitters = [ Reflect.get(process, "__signal_exit_emitter__"), Reflect.get(globalThis, Symbol.for("signal-exit emitter")) ]
    const ofSignalExit = emitters.reduce((sum, emitter) => sum + (emitter?.count ?? 0), 0)
    return process.listeners(signal).filter((listener) => !(CLEANS_UP in listener)).length > ofSignalExit
}

/**
 * Calls `giveBack` when a signal is about to end the process. The listeners are not removed when the locks are released:
 * a signal that has arrived, but still waits for the event loop, would then be lost.
 * @param {() => boolean} giveBack returns whether any lock was held
 */
function beforeFatalSignal (giveBack) {
    for (const signal of SIGNALS) {
        const listener = () => {
            if (isHandled(signal))
                return
            // The signal is sent again below, but process 1 of a container ignores that. It must not work on without its locks, so it exits explicitly.
            if (giveBack())
                process.nextTick(() => process.exit(128 + constants.signals[signal]))
            process.removeListener(signal, listener)
            // The signal is sent again, now for its default effect. Windows cannot send SIGHUP, so SIGTERM stands in for each signal there.
            if (process.listenerCount(signal) === 0)
                process.kill(process.pid, process.platform === "win32" ? "SIGTERM" : signal)
        }
        // This listener goes first. A listener that the program has added with `process.once()` is removed when it runs, and `isHandled()` would then miss it.
        process.prependListener(signal, Object.assign(listener, { [CLEANS_UP]: true }))
    }
}

module.exports = { beforeFatalSignal }
