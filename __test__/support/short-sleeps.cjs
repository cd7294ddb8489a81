// For a child whose date the test moves. A schedule reads the clock once a minute; this makes it do so ten times a second.
"use strict"

const { EventEmitter } = require("node:events")
const { existsSync, readdirSync } = require("node:fs")
const { createRequire } = require("node:module")
const { join } = require("node:path")

/** In milliseconds. A longer sleep is no pause between attempts, but waits for a planned time. */
const LONGEST_PAUSE = 30_000
const ABORTS = "lib/core/aborts.js"

/** The module that the package with the entry `main` runs. A packed one has that module in a bundle, and does not load its file. */
function abortsOf (main) {
    const bundles = join(main, "../lib/bundles")
    if (!existsSync(bundles))
        return require(join(main, "..", ABORTS))
    return readdirSync(bundles).map((file) => require(join(bundles, file))).find((modules) => ABORTS in modules)[ABORTS]()
}

/**
 * @param {string} program a file that loads the package
 * @returns {EventEmitter & { isIdle: boolean }} emits "idle" when the schedule has read the clock, and has nothing to do
 */
module.exports = function shortenSleeps (program) {
    const aborts = abortsOf(createRequire(program).resolve("ipc-mutex")), { sleep } = aborts
    const schedule = Object.assign(new EventEmitter(), { isIdle: false })
    aborts.sleep = (milliseconds, ...rest) => {
        if (milliseconds <= LONGEST_PAUSE)
            return sleep(milliseconds > 1000 ? 100 : milliseconds, ...rest)
        schedule.isIdle = true
        schedule.emit("idle")
        return sleep(100, ...rest).finally(() => { schedule.isIdle = false })
    }
    return schedule
}
