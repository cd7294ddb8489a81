// What the tables of the rules share. Times are on 1 March 2030 in UTC, and a job runs at 03:00 unless its row says otherwise.
import assert from "node:assert/strict"
import { test } from "node:test"
import { Pattern } from "../../../lib/cron/pattern.js"

export const SECOND = 1000, MINUTE = 60_000, HOUR = 60 * MINUTE, DAY = 24 * HOUR
export const NIGHTLY = Pattern.of("0 3 * * *", "UTC"), HOURLY = Pattern.of("0 * * * *", "UTC")

/** @param {string} time such as `03:00` */
export const at = (time) => Date.parse(`2030-03-01T${time}Z`)

export const MIDNIGHT = at("00:00"), ONE = at("01:00"), TWO = at("02:00"), THREE = at("03:00"), FOUR = at("04:00"), FIVE = at("05:00")

/** Records of a schedule's runs. A killed run has the record of a running one. */
export const running = (period, fields) => ({ period, startedAt: period, timeZone: "UTC", offset: 0, ...fields })
export const succeeded = (period, fields) => running(period, { outcome: "succeeded", endedAt: period + SECOND, ...fields })
export const failed = (period, fields) => succeeded(period, { outcome: "failed", ...fields })
export const handedOver = (period, fields) => running(period, { stoppedAt: period + SECOND, ...fields })

/** The record of a call of `once()`, which has no zone. */
export const ofOnce = (period, startedAt, outcome = "succeeded") => ({ period, startedAt, endedAt: startedAt, outcome })

const DEFAULTS = { pattern: NIGHTLY, retry: true, catchUp: "latest", maxDelay: Infinity, since: at("00:30"), planMark: 0, mark: 0, now: at("05:30") }

/**
 * Declares one test for each row.
 * @param {string} name of the rule
 * @param {(given: object) => unknown} ask gets the row's fields over `DEFAULTS`, and the `plan`, `state` and `policy` that they make
 * @param {Array<[ behaviour: string, fields: object, result: unknown ]>} rows
 */
export function table (name, ask, rows) {
    for (const [ behaviour, fields, result ] of rows)
        test(`${name}: ${behaviour}`, () => {
            const given = { ...DEFAULTS, ...fields }, { pattern, retry, catchUp, maxDelay, since, planMark, firstDue, mark, run } = given
            const plan = Object.freeze({ since, mark: planMark, ...firstDue && { firstDue } })
            assert.deepEqual(ask({ ...given, plan, state: { plan, mark, run }, policy: { pattern, retry, catchUp, maxDelay } }), result)
        })
}
