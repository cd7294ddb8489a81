// @ts-check
"use strict"

/* The record of a job's last run: its body, which run may replace it, and the state that it shows. No I/O. docs/internals/formats.md has the format. */

/** @typedef {import("../../index.js").JobRun} JobRun */
/** @typedef {import("../../index.js").LockInfo} LockInfo */

/**
 * Times are milliseconds since 1970, on the clock of the job's host.
 * @typedef {object} RunRecord
 * @property {number} period
 * @property {number} startedAt
 * @property {string} token of the run's hold, in decimal
 * @property {string} host
 * @property {number} pid
 * @property {string} [label]
 * @property {"succeeded" | "failed"} [outcome]
 * @property {number} [endedAt]
 * @property {number} [exitCode]
 * @property {number} [lastSuccess]
 * @property {number} [failures] how many runs in a row had failed before this one. Only schedules write this field and the following ones
 * @property {string} [timeZone]
 * @property {number} [offset] of that zone at `period`, by the rules of the job's host
 * @property {true} [retry] the period was unmarked at the start, and only a success marks it
 * @property {number} [stoppedAt] when the run gave up its time, because its schedule had ended in its process
 */

/** In UTF-16 units. The stores limit the size of a record. */
const LONGEST_LABEL = 256

/** @param {unknown} value */
const isTime = (value) => typeof value === "number" && Math.abs(value) <= 8.64e15

/** @param {any} value */
const isCount = (value) => Number.isInteger(value) && value >= 0 && value < Number.MAX_SAFE_INTEGER

/**
 * @param {RunRecord} run
 * @param {RunRecord | undefined} replaced passes its last success on
 */
function encode (run, replaced) {
    const lastSuccess = run.outcome === "succeeded" ? run.endedAt : replaced?.lastSuccess
    return JSON.stringify({ ...run, label: run.label?.slice(0, LONGEST_LABEL), lastSuccess })
}

/**
 * @param {{ body: string } | undefined} stored
 * @returns {RunRecord | undefined} undefined also for a foreign body, which the next run replaces
 */
function decode (stored) {
    if (stored === undefined)
        return undefined
    try {
        const run = JSON.parse(stored.body), { period, startedAt, token, host, pid, label = "", outcome, endedAt, exitCode = 0, lastSuccess = 0 } = run
        const isValid = [ period, startedAt, lastSuccess ].every(isTime) && [ pid, exitCode ].every(Number.isInteger) &&
            [ token, host, label ].every((text) => typeof text === "string") && /^\d+$/.test(token) &&
            (outcome === undefined ? endedAt === undefined : [ "succeeded", "failed" ].includes(outcome) && isTime(endedAt))
        for (const [ field, isSound ] of Object.entries({ failures: isCount, offset: isTime, stoppedAt: isTime }))
            if (field in run && !isSound(run[field]))
                delete run[field]
        return isValid ? run : undefined
    }
    catch {
        return undefined
    }
}

/**
 * Whether `stored` is of a later run than `own`. Tokens tell the order, but can begin anew on a restored server.
 * So a run that still holds the lock also replaces a larger token, if that run started before it.
 * @param {RunRecord} stored
 * @param {RunRecord} own
 * @param {boolean} isHolding
 */
const isSuccessor = (stored, own, isHolding) => BigInt(stored.token) > BigInt(own.token) && (!isHolding || stored.startedAt >= own.startedAt)

/**
 * Whether a call without `record` has run a later period.
 * @param {RunRecord} run
 * @param {number} mark
 */
const isOutdated = (run, mark) => mark > run.period

/**
 * Whether the run is among the holders of the job's lock.
 * @param {RunRecord} run
 * @param {LockInfo[]} holders
 * @param {boolean} [isAdvisory] advisory locks show no token, and at most the pid and the start of the host's name
 */
function holdsLock (run, holders, isAdvisory = false) {
    const letters = (/** @type {string} */ name) => name.replace(/[^a-z\d]/gi, "")
    return holders.some(({ mode, token, pid = run.pid, host = "" }) => token === undefined
        ? isAdvisory && mode === "exclusive" && pid === run.pid && letters(run.host).startsWith(letters(host))
        : String(token) === run.token)
}

/**
 * @param {RunRecord} run
 * @param {boolean} isHolding
 * @returns {JobRun}
 */
const publicFields = ({ outcome, period, startedAt, endedAt, lastSuccess, host, pid, label, exitCode }, isHolding) => ({
    state: outcome ?? (isHolding ? "running" : "interrupted"),
    // The period from 0, where fake clocks start, is stored as 1.
    period: new Date(period === 1 ? 0 : period),
    startedAt: new Date(startedAt),
    ...endedAt !== undefined && { endedAt: new Date(endedAt) },
    lastSuccess: lastSuccess === undefined ? null : new Date(lastSuccess),
    host,
    pid,
    ...label !== undefined && { label },
    ...exitCode !== undefined && { exitCode }
})

/** @type {WeakMap<JobRun, RunRecord>} The result of `lastRun()` gets no further field, because users' tests compare it whole. */
const records = new WeakMap()

/** @type {typeof publicFields} */
function describe (record, isHolding) {
    const run = publicFields(record, isHolding)
    records.set(run, record)
    return run
}

/** @param {JobRun} run */
const recordOf = (run) => records.get(run)

/** @param {Pick<RunRecord, "stoppedAt" | "outcome">} run */
const isHandedOver = (run) => run.stoppedAt !== undefined && run.outcome === undefined

/** @param {RunRecord} run */
const hasEnded = (run) => run.outcome !== undefined || isHandedOver(run)

/**
 * The mark proves the success of a run with `retry`, also if its process has died before it recorded the end.
 * @param {RunRecord} run
 * @param {number} mark
 */
const hasSucceeded = (run, mark) => hasEnded(run) ? run.outcome === "succeeded" : run.retry === true && mark === run.period

/**
 * The failures in a row, once this run is over.
 * @param {RunRecord} run
 * @param {number} mark
 */
const failuresAfter = (run, mark) => hasSucceeded(run, mark) ? 0 : (run.failures ?? 0) + Number(!isHandedOver(run))

module.exports = { decode, describe, encode, failuresAfter, hasEnded, hasSucceeded, holdsLock, isHandedOver, isOutdated, isSuccessor, isTime, recordOf }
