// @ts-check
"use strict"

/* `once()`. A period is its start, in milliseconds since 1970. The mark of a name is the latest period that has run, or 0. */

const { isDate } = require("node:util").types
const trace = require("../core/trace.js")
const { withLock } = require("../core/with-lock.js")
const { outOfRange } = require("../limits.js")
const { check } = require("../lock.js")
const { checkFunction, checkNames, wrongType, wrongValue } = require("../settings.js")

/**
 * What a run needs of its manager.
 * @typedef {object} Job
 * @property {string} id
 * @property {string} model
 * @property {() => Promise<void>} open
 * @property {() => Promise<any>} tryLock
 * @property {(period: number) => Promise<number>} raiseMark see lib/models/model.d.ts
 */

/** How early a timer may fire, in milliseconds. */
const EARLY = 1000

/**
 * @param {Job} job
 * @param {any} options
 * @param {(lock: object) => unknown} fn
 */
function runOnce (job, options, fn) {
    checkFunction(options, fn)
    if (options === null || typeof options !== "object")
        throw wrongType("options", "an object with \"every\" or \"at\"", options)
    checkNames(options, [ "every", "at", "retry" ])
    const { every, at, retry = false } = options
    if (typeof retry !== "boolean")
        throw wrongType("options.retry", "a boolean", retry)
    if ((every === undefined) === (at === undefined))
        throw wrongValue("once() needs exactly one of \"options.every\" and \"options.at\"")
    // Fake clocks start at 0, which means "no mark".
    const period = Math.max(1, at === undefined ? currentPeriod(every) : plannedPeriod(at))
    return trace.spanning(trace.ONCE, { id: job.id, model: job.model, period }, () => run(job, period, retry, fn))
}

/** @param {unknown} every */
function currentPeriod (every) {
    if (typeof every !== "number")
        throw wrongType("options.every", "a number of milliseconds", every)
    if (!Number.isSafeInteger(every) || every < 1)
        throw outOfRange(`"options.every" must be a whole number of milliseconds, 1 or more, not ${every}`)
    // eslint-disable-next-line no-restricted-properties -- periods are times of day
    return Math.floor((Date.now() + Math.min(EARLY, every / 10)) / every) * every
}

/** @param {unknown} at */
function plannedPeriod (at) {
    if (!isDate(at))
        throw wrongType("options.at", "a Date", at)
    if (!(at.getTime() >= 0))
        throw outOfRange("\"options.at\" must be a valid date in or after 1970")
    return at.getTime()
}

/**
 * @param {Job} job
 * @param {number} period
 * @param {boolean} retry
 * @param {(lock: object) => unknown} fn
 */
async function run (job, period, retry, fn) {
    await job.open()
    if (await job.raiseMark(0) >= period)
        return { ran: false, reason: "done" }
    const lock = await job.tryLock()
    if (lock === null)
        return { ran: false, reason: "running" }
    return await withLock(() => lock, async () => {
        if (await job.raiseMark(retry ? 0 : period) >= period)
            return { ran: false, reason: "done" }
        check(lock)
        const value = await fn(lock)
        if (retry)
            await job.raiseMark(period)
        return { ran: true, value }
    })
}

module.exports = { runOnce }
