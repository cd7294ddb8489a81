// @ts-check
"use strict"

const { LockManager, Mutex } = require("../../index.js")
const { inspectUrl } = require("../url.js")
const { runCommand } = require("./command.js")
const { EXIT, Exit, usage } = require("./exit.js")
const { GRACE, LAST, giveBack, prepare } = require("./run-locked.js")
const { Signals } = require("./signals.js")

/**
 * Runs a command under a lock, unless it has run in this period.
 * @param {import("./run-locked.js").Job & { every: number }} job `every` is in milliseconds
 * @param {import("./say.js").Speaker} speaker
 * @returns {Promise<Exit>}
 */
async function runOnce (job, speaker) {
    const { command, every, conflict = EXIT.OK, grace = GRACE, close = false, verbose } = job
    const signals = new Signals()
    const { label, ttl } = prepare(job)
    const { url, name } = job.name === undefined ? split(job.url) : { url: job.url, name: job.name }
    const locks = new LockManager(url, { label })
    /** @type {Promise<Exit> | undefined} */
    let running
    /** @param {import("../../index.js").Lock} lock */
    const run = async (lock) => {
        if (verbose)
            speaker.say(`running "${name}" for this period, token ${lock.token}`)
        let end
        try {
            end = await runCommand({ command, ttl, lock, grace, close, signals, speaker })
        }
        finally {
            signals.commandOver()
            end = await giveBack(locks, lock, end, signals, speaker)
        }
        return end
    }
    try {
        const outcome = await signals.orEnd(locks.once(name, { every }, (lock) => running = run(lock)))
        if (!outcome.ran && (verbose || conflict !== EXIT.OK))
            speaker.say(outcome.reason === "done" ? `"${name}" has already run in this period` : `"${name}" is still running`)
    }
    catch (error) {
        // Once the command has begun, `giveBack` reports a failed release.
        if (running === undefined)
            throw error
    }
    finally {
        if (running === undefined)
            await signals.orEnd(locks.close(), LAST).catch(() => {})
    }
    return running ?? new Exit(conflict)
}

/**
 * Takes the URL of a lock apart into that of a manager and a name.
 * @param {string} text
 */
function split (text) {
    const { url: whole, target: { id } } = inspectUrl(text, "lock")
    const url = whole.replace(/^([^?]*\/|lpm:)[^/?]*/, "$1")
    try {
        const name = decodeURIComponent(id)
        if (new Mutex(url, { name }).id === id)
            return { url, name }
    }
    catch {
        // No name has this id.
    }
    throw usage("--once-every cannot tell the lock's name from this URL: give it with --name (see --help)")
}

module.exports = { runOnce }
