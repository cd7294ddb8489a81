// @ts-check
"use strict"

/*
 * Finds an interrupting call inside its own hold. It would stop its caller, and then wait for the lock that its caller keeps until the call ends.
 * Only `withLock()` with `interrupt` or `interruptible` is tracked, so other calls pay nothing.
 */

const { AsyncLocalStorage } = require("node:async_hooks")
const { MutexError } = require("../../errors.js")

/**
 * One call of `withLock()`. Its first request sets `url`, which an overridden `lock()` may have changed, and the grant sets `hold`.
 * @typedef {{ url?: string, hold?: { isHeld: boolean } }} Frame
 */

/** @type {AsyncLocalStorage<Frame[]>} outermost first. One for all managers, because two of them can share a lock */
const frames = new AsyncLocalStorage()

/**
 * Runs a call of `withLock()`. Ended frames are dropped, or the list would grow without end if each call starts the next.
 * @template T
 * @param {() => T} call
 */
const inFrame = (call) => frames.run([ ...frames.getStore()?.filter(({ hold }) => hold?.isHeld) ?? [], {} ], call)

/**
 * Runs code that belongs to no call.
 * @template T
 * @param {() => T} call
 */
const outsideFrames = (call) => frames.run([], call)

/**
 * @param {string} url of a lock that is about to be requested
 * @returns {Frame | undefined} undefined if the request is not that of a `withLock()`
 */
function claimFrame (url) {
    const frame = frames.getStore()?.at(-1)
    return frame === undefined || frame.url !== undefined ? undefined : Object.assign(frame, { url })
}

/**
 * @param {string} url
 * @param {string} name
 * @throws {MutexError} ERR_DEADLOCK if the running code holds that lock
 */
function checkNotHeld (url, name) {
    if (frames.getStore()?.some((frame) => frame.url === url && frame.hold?.isHeld))
        throw new MutexError("ERR_DEADLOCK", `lock "${name}" is held by the caller, which would interrupt itself: make this call after the outer one. ` +
            "If the holder does not await it, wrap the calling function in AsyncResource.bind() outside the lock")
}

module.exports = { checkNotHeld, claimFrame, inFrame, outsideFrames }
