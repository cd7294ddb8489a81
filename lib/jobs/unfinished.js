// @ts-check
"use strict"

/* Warns if this thread exits while a job runs whose period is marked. The listener for the exit exists only while such a job runs. */

const { process } = require("../host/realm.js")
const { escaped } = require("../messages.js")

/** @typedef {{ name: string, isMarkKept: boolean, isShutDown: () => boolean }} RunningJob `isMarkKept`: whether the job's mark outlasts the process */

/** @type {Set<RunningJob>} */
const running = new Set()

/** `emitWarning()` waits for a tick that never comes at an exit. The event reaches the same listeners, so `--no-warnings` and its relatives apply. */
function warn () {
    for (const { name, isMarkKept, isShutDown } of running) {
        const consequence = isMarkKept ? "nobody will repeat it in this period" : "only a later call will repeat it"
        const advice = isShutDown() ? "set \"retry\" for a job that may outlast the shutdown" : "await shutdown() before the exit, or set \"retry\""
        const message = `the process exits while job ${JSON.stringify(name)} runs, and ${consequence}: ${advice}`
        process.emit("warning", Object.assign(new Error(escaped(message)), { name: "MutexWarning", code: "IPC_MUTEX_ONCE_EXIT" }))
    }
}

/**
 * Listens for the exit, without using up one of the listeners that Node.js allows before it warns of a leak.
 * @returns {() => void} undoes that
 */
function listen () {
    const limit = process.getMaxListeners(), raised = limit === 0 ? 0 : limit + 1
    // On Node.js, only this property tells that the limit follows `EventEmitter.defaultMaxListeners`.
    const own = Reflect.get(process, "_maxListeners")
    // On Bun, this returns nothing.
    process.setMaxListeners(raised)
    // Another listener may end the process at once.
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
 * @param {RunningJob} job
 * @returns {() => void} to call when the job's function has ended
 */
function warnAtExit (job) {
    if (running.size === 0)
        stopListening = listen()
    running.add(job)
    return () => {
        running.delete(job)
        if (running.size === 0)
            stopListening()
    }
}

module.exports = { warnAtExit }
