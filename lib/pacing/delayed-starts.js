// @ts-check
"use strict"

const { within } = require("../core/drain.js")

/** By default, at most `MAX_COUNT` reads are tracked at a time. `wait()` lasts at most `LONGEST_WAIT` milliseconds. */
const MAX_COUNT = 1100, LONGEST_WAIT = 2000

/**
 * Tracks the schedules whose first read of the store is delayed by pacer.js, so that a closing manager or a query can wait for those reads.
 * A first read also stores the job's plan: its cron expression and the time from which it is due.
 * If the process exited before that, no other instance would know that it has to catch up on the new job.
 */
class DelayedStarts {
    #count = 0
    #end = Promise.resolve()
    #resolve = () => {}

    /**
     * @param {() => Promise<unknown> | undefined} endOfRead returns a promise that resolves when the read has ended, and never rejects
     * @param {number} [maxCount] if this many reads are tracked already, `add()` does nothing, and does not call `endOfRead`
     */
    async add (endOfRead, maxCount = MAX_COUNT) {
        if (this.#count >= maxCount)
            return
        if (this.#count++ === 0)
            this.#end = new Promise((resolve) => { this.#resolve = resolve })
        await endOfRead()
        if (--this.#count === 0)
            this.#resolve()
    }

    /** @param {number} [limit] in milliseconds */
    async wait (limit = Infinity) {
        if (this.#count > 0 && limit > 0)
            await within(this.#end, Math.min(LONGEST_WAIT, limit))
    }
}

module.exports = { DelayedStarts }
