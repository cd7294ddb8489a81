// @ts-check
"use strict"

/*
 * Limits the wait of an interrupting call inside its own hold. If the holder awaits that call, each waits for the other.
 * Only `withLock()` with `interrupt` or `interruptible` is tracked, so other calls pay nothing.
 */

const { AsyncLocalStorage } = require("node:async_hooks")
const { MutexError } = require("../../errors.js")

/**
 * One call of `withLock()`. Its first request sets `url`, which an overridden `lock()` may have changed, and the grant sets `hold`.
 * @typedef {{ url?: string, hold?: { isHeld: boolean } }} Frame
 */

/**
 * For how many milliseconds such a call waits for the holder. It is not refused at once, because the holder may not await it, and because a listener or
 * a shared queue runs the code of unrelated callers in the holder's context.
 */
const NESTED_WAIT = 10_000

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
 * Ends the wait of a call if the running code holds that lock, and still holds it after `NESTED_WAIT`.
 * @param {string} url
 * @param {string} name
 * @param {import("../../host/clock.js").Clock} clock
 * @param {(error: Error) => void} reject
 * @returns {(() => void) | undefined} removes the limit
 */
function limitNested (url, name, clock, reject) {
    const outer = frames.getStore()?.find((frame) => frame.url === url && frame.hold?.isHeld)?.hold
    if (outer === undefined)
        return undefined
    const timer = clock.setTimeout(() => {
        if (outer.isHeld)
            reject(new MutexError("ERR_DEADLOCK", `lock "${name}" is still held by the caller, ${NESTED_WAIT} ms after this call with "interrupt" began`,
                "make this call after the outer one. If the holder does not await it, wrap the calling function in AsyncResource.bind() outside the lock"))
    }, NESTED_WAIT)
    return () => clock.clearTimeout(timer)
}

module.exports = { claimFrame, inFrame, limitNested, outsideFrames }
