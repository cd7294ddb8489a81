"use strict"

/*
 * Known limits:
 *
 * - A waiter stays with its folder if a symbolic link in the path is switched meanwhile.
 * - Waiters look at the folders of other users or machines on the thread pool. Four of them on a hanging file server exhaust the pool, and locks that
 *   the addon does not keep can then go stale.
 * - Many calls at once block the event loop for about 200 ms at a time. If each turn of the loop brings more tries than that, they queue up, and so
 *   do the user's other processes behind them.
 * - `unlock(file)` without `lockfilePath` releases the file's latest lock if the default one is not held.
 */

const nodeFs = require("node:fs")
const { nextTry } = require("../../lock-file.js")
const { MAX_DELAY } = require("../../input/limits.js")
const { Held, find, machineOf } = require("./held.js")
const { delays, tally } = require("./delays.js")
const { enter, failure, give, locate, look, run, runSync } = require("./steps.js")

const STALE = 10000, SHORTEST_STALE = 2000, SHORTEST_UPDATE = 1000
/**
 * How often whoever is first in line looks at the folder of another user or machine (milliseconds). No more often than the original does: two that find it
 * abandoned in the same moment may both take it.
 */
const LOOK = 1000

/** What is no number counts as the default. */
const staleOf = ({ stale }) => Math.max(stale || 0, SHORTEST_STALE) || STALE

function lockOptions (given) {
    const options = { stale: STALE, update: null, retries: 0, onCompromised: (error) => { throw error }, ...otherOptions(given) }
    options.stale  = staleOf(options)
    const update   = Number(options.update ?? options.stale / 2) || 0
    options.update = Math.max(Math.min(update, options.stale / 2), SHORTEST_UPDATE)
    return options
}

const otherOptions = (given) => ({ realpath: true, ...given, fs: given?.fs ?? nodeFs })

function checkOptions (given) {
    const options = { stale: STALE, ...otherOptions(given) }
    options.stale = staleOf(options)
    return options
}

/** With the file system of Node.js a try is synchronous: no answer gets old while it waits for the event loop, and all of the work is within a slice. */
const runTry = (steps, fs) => fs === nodeFs ? runSync(steps, fs) : run(steps, fs)

/** The calls of `lock()` in this thread that have no folder yet. */
const waiters = new Set()

/** @returns a function that releases the lock */
async function lock (file, given) {
    const options = lockOptions(given)
    const place = await run(locate(file, options), options.fs)
    await nextTry()
    const held = new Held(place, options, run)
    const { machine } = held
    const mainOf = tally()
    const pauses = delays(options.retries || 0)
    const began = performance.now()
    /** When the pause is over. A try before that, because the holder has released, does not count. */
    let until = began
    waiters.add(held)
    try {
        for (;;) {
            try {
                await runTry(enter(held), options.fs)
                break
            }
            catch (error) {
                const now = performance.now()
                if (!(now < until)) {
                    const main = mainOf(error)
                    const { value, done } = pauses.next()
                    if (done || now - began >= (options.retries.maxRetryTime || Infinity))
                        throw main
                    until = now + value
                }
                const ms = Math.min(until - now, MAX_DELAY)
                if (error.code === "ELOCKED" && !held.hasMissed)
                    await pause(ms, held)
                else {
                    // What fails here, as on a read-only mount or without descriptors, may work for those behind.
                    machine?.leave()
                    await sleep(held.hasMissed ? Math.min(ms, LOOK) : ms, options)
                    if (!held.hasMissed)
                        until = 0
                }
            }
            await nextTry()
        }
    }
    catch (error) {
        machine?.close()
        throw error
    }
    finally {
        waiters.delete(held)
    }
    return () => release(held, options)
}

/** The next try comes after a pause, or at once when the holder has released. */
async function pause (ms, { machine, folder, options }) {
    if (machine?.isHeld === false)
        return machine.wait(ms, options.retries.unref)
    const end = performance.now() + ms
    for (let left = ms; left > 0; left = end - performance.now()) {
        await sleep(machine === undefined ? left : Math.min(LOOK, left), options)
        // Nobody behind this one gets the lock now, so it must not sleep on when another user or machine has released.
        if (machine !== undefined && await run(look(folder, options, machine), options.fs).catch(() => "taken") !== "taken")
            return
    }
}

const sleep = (ms, { retries }) => new Promise((resolve) => {
    const timer = setTimeout(resolve, ms)
    if (retries.unref)
        timer.unref()
})

function lockSync (file, given) {
    withoutRetries(given)
    const options = lockOptions(given)
    const held = new Held(runSync(locate(file, options), options.fs), options, runLater)
    try {
        // A waiter of this thread cannot use its turn while synchronous code runs.
        const isTurnOfThread = () => [ ...waiters ].some(({ machine }) => machine?.excludes(held.machine))
        runSync(enter(held, isTurnOfThread), options.fs)
    }
    catch (error) {
        held.machine?.close()
        throw error
    }
    return () => releaseSync(held, options)
}

/** A file system with synchronous calls only. */
const runLater = async (steps, fs) => runSync(steps, fs)

function withoutRetries (given) {
    const retries = given?.retries?.retries ?? given?.retries
    if (retries > 0)
        throw failure("ESYNC", "Cannot use retries with the sync api")
}

async function unlock (file, given) {
    const options = otherOptions(given)
    return release(find(await run(locate(file, options), options.fs), options), options)
}

function unlockSync (file, given) {
    withoutRetries(given)
    const options = otherOptions(given)
    releaseSync(find(runSync(locate(file, options), options.fs), options), options)
}

function* leave (held) {
    if (held.isOver)
        throw failure("ERELEASED", "Lock is already released")
    held.leave()
    try {
        yield* give(held)
    }
    finally {
        held.left()
    }
}

const release = (held, { fs }) => run(leave(held), fs)
const releaseSync = (held, { fs }) => runSync(leave(held), fs)

/** Whether a folder that is not stale yet has lost its maker. */
function isOrphan (folder, options) {
    const machine = machineOf(folder, options)
    try {
        // Whoever has the lock of the machine sees to the folder. That spares synchronous calls at the file server.
        return machine !== undefined && !machine.isTaken() && machine.wasAbandoned()
    }
    finally {
        machine?.close()
    }
}

async function check (file, given) {
    const options = checkOptions(given)
    const { folder } = await run(locate(file, options), options.fs)
    // Not synchronous: a program may ask more often than a file server answers one after the other.
    if (await run(look(folder, options), options.fs) !== "taken")
        return false
    await nextTry()
    return !isOrphan(folder, options)
}

function checkSync (file, given) {
    withoutRetries(given)
    const options = checkOptions(given)
    const { folder } = runSync(locate(file, options), options.fs)
    return runSync(look(folder, options), options.fs) === "taken" && !isOrphan(folder, options)
}

// Node.js finds named exports only in single assignments. A CommonJS package that re-exports the adapter needs them.
module.exports = lock
module.exports.lock = lock
module.exports.unlock = unlock
module.exports.check = check
module.exports.lockSync = lockSync
module.exports.unlockSync = unlockSync
module.exports.checkSync = checkSync
