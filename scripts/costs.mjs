// What each test file has cost in its last run. The record lies in the tests' cache, and only decides the order of the files.
import { mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { cacheFolder } from "../__test__/support/apt.mjs"

/** @typedef {{ cpu: number, ms: number }} Cost the CPU time and the duration, in milliseconds */

const recordOf = (run) => join(cacheFolder(), `costs-${run}.json`)

/**
 * @param {string} run
 * @returns {Record<string, Cost>} by path
 */
export function readCosts (run) {
    try {
        return JSON.parse(readFileSync(recordOf(run), "utf8"))
    }
    catch {
        // There has been no such run yet.
        return {}
    }
}

/**
 * @param {string} run
 * @param {Record<string, Cost>} costs
 */
export function recordCosts (run, costs) {
    const draft = `${recordOf(run)}.${process.pid}`
    mkdirSync(cacheFolder(), { recursive: true })
    writeFileSync(draft, `${JSON.stringify({ ...readCosts(run), ...costs }, null, 1)}\n`)
    renameSync(draft, recordOf(run))
}

/** The CPU time of this process in milliseconds. On Linux, it includes that of its descendants which have ended. */
export function cpuTime () {
    if (process.platform !== "linux")
        return Math.round((process.cpuUsage().user + process.cpuUsage().system) / 1000)
    // utime, stime, cutime and cstime, in hundredths of a second. The name before them may contain spaces.
    const times = readFileSync("/proc/self/stat", "latin1").split(") ").at(-1).split(" ").slice(11, 15)
    return times.reduce((sum, ticks) => sum + ticks * 10, 0)
}
