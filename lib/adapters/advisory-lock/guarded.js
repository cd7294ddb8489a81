"use strict"

const { MAX_DELAY } = require("../../input/limits.js")

/**
 * Runs `fn` while a lock is held, and gives the lock back whatever happens. As every call that has not been answered, it
 * keeps the process alive, also where `fn` waits for nothing but the end of its lock.
 *
 * @template T
 * @param {object} hold as `Pool.take()` gives it
 * @param {() => Promise<unknown>} release gives the lock back
 * @param {() => T | Promise<T>} [fn]
 * @returns {Promise<T>} what `fn` resolves to; rejects with the loss as soon as the lock is lost, whatever `fn` still does
 */
async function guarded (hold, release, fn) {
    const alive = setInterval(() => {}, MAX_DELAY)
    let result, onloss
    try {
        result = await new Promise((resolve, reject) => {
            hold.listeners.add(onloss = reject)
            run(hold, fn).then(resolve, reject)
        })
    }
    catch (error) {
        hold.told(error)
        // What `fn` threw, or the loss itself, says more than a failed release.
        await release().catch(() => {})
        throw error
    }
    finally {
        hold.listeners.delete(onloss)
        clearInterval(alive)
    }
    await release()
    return result
}

async function run (hold, fn) {
    throwIfLost(hold)
    const result = await fn?.()
    throwIfLost(hold)
    return result
}

function throwIfLost (hold) {
    const loss = hold.verify()
    if (loss !== undefined)
        throw loss
}

module.exports = { guarded }
