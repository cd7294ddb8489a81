"use strict"

const fs = require("node:fs")
const { EXIT, Exit, bySignal } = require("./exit.js")
const { nameOf } = require("./words.js")
const { MAX_DELAY } = require("../input/limits.js")
// Now, not after the wait: the one who has the lock may replace this package meanwhile.
const Command = process.platform === "win32" ? require("./command-windows.js") : require("./command-unix.js")

/** How often processes that are to be killed are looked for, in milliseconds: one may have started another one meanwhile. */
const AGAIN = 100
/** After how many times nothing is left of those that can be killed. */
const MOST = 10
/** How long after the command's end the processes that it has left behind are worth a word, in milliseconds. */
const PATIENCE = 10_000

/**
 * Runs a command while a lock is held, with this process's standard streams, and ends it when the lock is lost.
 *
 * @param {object} job
 * @param {string[]} job.command the program and its arguments; no shell is involved
 * @param {number} [job.ttl] of the lock, in milliseconds
 * @param {import("../../index.js").Lock} job.lock
 * @param {number} job.grace how long after SIGTERM processes that run without their lock get SIGKILL, in milliseconds
 * @param {boolean} job.close whether processes that the command has started may outlive it
 * @param {import("./signals.js").Signals} job.signals
 * @param {import("./say.js").Speaker} job.speaker
 * @returns {Promise<Exit>} how the command has ended; with `EXIT.LOST` if its lock was lost
 * @throws {Exit} if it cannot be started, or a signal came before it was
 */
async function runCommand ({ command, ttl, lock, grace, close, signals, speaker }) {
    signals.expectCommand()
    // Only now it is known: until then, Ctrl-Z may have stopped this process for longer than the lock lasts.
    const { signal } = lock
    if (signal.aborted)
        throw signal.reason
    signals.ending.throwIfAborted()
    const child = await start(command, { ttl, lock, grace })
    signals.forwardTo(child)
    let timer
    const kill = () => {
        child.end("SIGKILL")
        let times = 0
        timer = setInterval(() => {
            child.end("SIGKILL")
            if (++times === MOST)
                speaker.say("cannot kill all processes of the command, which go on without the lock; perhaps they belong to another user")
        }, AGAIN)
        speaker.say(`the command did not end within ${grace / 1000} s; killing its remaining processes`)
    }
    const onlost = () => {
        child.end("SIGTERM")
        timer = setTimeout(kill, Math.min(grace, MAX_DELAY))
        speaker.say(`${signal.reason.message}; ending the command`)
    }
    signal.addEventListener("abort", onlost, { once: true })
    if (signal.aborted)
        onlost()
    const { code, name, keyboard } = await child.ended
    if (!close || signal.aborted) {
        const behind = setTimeout(() => {
            if (!signal.aborted)
                speaker.say("the command has ended, but processes that it started still run and keep the lock (see ipc-mutex exec --close)")
        }, PATIENCE)
        await child.gone
        clearTimeout(behind)
    }
    child.leave()
    clearTimeout(timer)
    signal.removeEventListener("abort", onlost)
    if (signal.aborted)
        return new Exit(EXIT.LOST)
    return name === undefined ? new Exit(code) : bySignal(name, keyboard && !signals.forwarded.has(name))
}

/**
 * @returns {Promise<{ ended: Promise<object>, gone: Promise<void>, signal: (name: string) => void, end: (name: string) => void, leave: () => void }>}
 *   `ended` with the command, `gone` with all that it has started; `signal` forwards to the group, `end` sends to everybody. Until `leave`, the end
 *   of this process ends them all
 */
function start ([ file, ...args ], job) {
    return Command.start({ file, args, ...job }, (code) => cannotStart(file, code))
}

function cannotStart (path, code) {
    const file = nameOf(path)
    // A script with the line ends of Windows, or a program for another C library.
    if (code === "ENOENT" && path.includes("/") && fs.existsSync(path))
        return new Exit(EXIT.NOT_EXECUTABLE, `${file}: cannot be executed: the interpreter that it names does not exist (check its first line and line ends)`)
    switch (code) {
        case "ENOENT": return new Exit(EXIT.NOT_FOUND, `${file}: command not found`)
        case "EACCES": return new Exit(EXIT.NOT_EXECUTABLE, `${file}: permission denied`)
        default:       return new Exit(EXIT.NOT_EXECUTABLE, `${file}: cannot be executed: ${code}`)
    }
}

module.exports = { runCommand }
