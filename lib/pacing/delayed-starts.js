// @ts-check
"use strict"

const { within } = require("../core/drain.js")

/** A wait covers this many reads, and lasts this many milliseconds, at most. */
const MAX_COUNT = 1100, LONGEST_WAIT = 2000

/** The first reads of schedules that the pacer has delayed. They store the plans, without which no instance catches up on a new job. */
class DelayedStarts {
    #count = 0
    #end = Promise.resolve()
    #resolve = () => {}

    /**
     * @param {() => Promise<unknown> | undefined} endOfRead its promise never rejects
     * @param {number} [maxCount] with so many reads under way, `endOfRead` is not called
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
