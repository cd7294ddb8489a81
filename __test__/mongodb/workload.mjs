// Managers that compete for one lock and one job while their server suffers a fault.
import assert from "node:assert/strict"
import { setTimeout as sleep } from "node:timers/promises"
import { fresh } from "../support/manager/world.mjs"
import { waitFor } from "../support/waiting.mjs"
import { LONG } from "./managers.mjs"

/** Milliseconds for which a manager holds the lock, and between two periods of the job. */
const PACE = 100

/**
 * Keeps the managers at work before, during and after `fault`. Fails for an overlap, a token that does not grow, or a repeated job.
 *
 * @returns {Promise<string[]>} the failed calls and the missed periods, which a long outage may cause
 */
export async function workThrough (managers, fault) {
    const [ lock, job ] = [ fresh(), fresh() ], holders = new Set(), violations = [], setbacks = []
    const grants = managers.map(() => 0), failed = (call) => (error) => setbacks.push(`${call}: ${error.code} ${error.message}`)
    let isOver = false, lastToken = 0n, periods = 0

    async function hold ({ token, signal }) {
        if ([ ...holders ].some(({ aborted }) => !aborted))
            violations.push(`two holders at token ${token}`)
        if (token <= lastToken)
            violations.push(`token ${token} after ${lastToken}`)
        lastToken = token
        holders.add(signal)
        await sleep(PACE)
        holders.delete(signal)
    }
    async function compete (locks, number) {
        for (; !isOver; await sleep(PACE))
            await locks.withLock(lock, hold).then(() => grants[number]++, failed("withLock()"))
    }
    async function schedule () {
        const ran = new Set(), run = (period) => Promise.all(managers.map((locks) => locks.once(job, { at: new Date(period * 1000) },
            () => ran.has(period) ? violations.push(`period ${period} ran twice`) : ran.add(period)).catch(failed("once()"))))
        for (; !isOver; periods++) {
            await run(periods + 1)
            if (!ran.has(periods + 1))
                setbacks.push(`period ${periods + 1} did not run`)
            await sleep(PACE)
            // A mark that the fault has taken back shows here.
            await run(periods + 1)
        }
    }
    function progress () {
        const counts = () => [ ...grants, periods ], before = counts()
        return waitFor(() => counts().every((count, at) => count > before[at] + 1), { ...LONG, what: () => `progress: ${counts()}; ${setbacks.slice(-3)}` })
    }

    const work = Promise.all([ ...managers.map(compete), schedule() ])
    await progress().then(fault).then(progress).finally(() => { isOver = true })
    await work
    assert.deepEqual(violations, [])
    return setbacks
}
