// @ts-check
"use strict"

/*
 * Warns if this thread exits with unfinished work: a running job whose period already counts as done, or a run's record that is not yet written.
 * The listener for the exit is installed only while there is such work.
 */

const { process } = require("../host/realm.js")
const { escaped } = require("../messages/index.js")

/**
 * `isMarkKept` says whether the job's mark, the stored note that its period is done, outlasts the process.
 * @typedef {{ name: string, isMarkKept: boolean, isShutDown: () => boolean }} RunningJob
 */

/** @typedef {() => { message: string, code: string } | undefined} ExitWarning */

/** @type {Set<ExitWarning>} */
const running = new Set()

/**
 * @param {RunningJob} job
 * @returns {ExitWarning}
 */
const cutJob = ({ name, isMarkKept, isShutDown }) => () => {
    const consequence = isMarkKept ? "nobody will repeat it in this period" : "only a later call will repeat it"
    const advice = isShutDown() ? "set \"retry\" for a job that may outlast the shutdown" : "await shutdown() before the exit, or set \"retry\""
    return { message: `the process exits while job ${JSON.stringify(name)} runs, and ${consequence}: ${advice}`, code: "IPC_MUTEX_ONCE_EXIT" }
}

/**
 * `emitWarning()` defers its warning to the next tick, which never comes during an exit. So this emits the event directly.
 * The event reaches the same listeners, so `--no-warnings` and similar flags still apply.
 */
function warn () {
    for (const { message, code } of [ ...running ].flatMap((warning) => warning() ?? []))
        process.emit("warning", Object.assign(new Error(escaped(message)), { name: "MutexWarning", code }))
}

/**
 * Listens for the exit, without using up one of the listeners that Node.js allows before it warns of a leak.
 * @returns {() => void} undoes that
 */
function listen () {
    const limit = process.getMaxListeners(), raised = limit === 0 ? 0 : limit + 1
    // On Node.js, this property is undefined while the limit follows `EventEmitter.defaultMaxListeners`. `setMaxListeners()` cannot restore that.
    const own = Reflect.get(process, "_maxListeners")
    // On Bun, `setMaxListeners()` returns nothing, so the next call cannot be chained to it.
    process.setMaxListeners(raised)
    // Run first, because another listener may end the process at once.
    process.prependListener("exit", warn)
    return () => {
        process.off("exit", warn)
        if (process.getMaxListeners() !== raised)
            return
        process.setMaxListeners(limit)
        Reflect.set(process, "_maxListeners", own)
    }
}

let stopListening = () => {}

/**
 * @param {ExitWarning} warning
 * @returns {() => void} to call when the work has ended
 */
function warnAtExit (warning) {
    if (running.size === 0)
        stopListening = listen()
    running.add(warning)
    return () => {
        running.delete(warning)
        if (running.size === 0)
            stopListening()
    }
}

module.exports = { cutJob, warnAtExit }
