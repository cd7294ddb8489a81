// @ts-check
"use strict"

/*
 * When `exec --once-every` skips a period because the job's lock is held, this file checks whether the holder seems to hang.
 * Cron mails any output, so a run that merely overlaps with this call must cause no message.
 */

const { setTimeout: sleep } = require("node:timers/promises")
const { withInspector } = require("../inspector.js")
const { ago, inTheWay } = require("./words.js")

/** Cron's calls are not exactly one period apart. So an age may fall short of a period by a tenth, up to this many milliseconds, and still count as one. */
const MOST_JITTER = 60_000
/** The milliseconds to wait before reading the job's mark (its last period). Another machine may have just taken the lock, and not yet written the mark. */
const TIME_TO_MARK = 1000

const ADVICE = "max_hold=<seconds> in a server's URL ends such runs"

/**
 * @param {{ url: string, name: string }} subject
 * @param {{ every: number, retry: boolean }} schedule `every` is in milliseconds
 * @returns {Promise<string | undefined>} the message to print if the lock has been held for a period or longer
 */
function describeHungRun (subject, { every, retry }) {
    /** @type {(date: Date, periods: number) => boolean} */
    const isOlder = (date, periods) => new Date().getTime() - date.getTime() >= periods * every - Math.min(every / 10, MOST_JITTER)
    return withInspector(subject, async (inspector) => {
        const seen = await inspector.lock(), [ holder ] = seen.held
        if (holder === undefined)
            return undefined
        const skipped = `"${subject.name}" is skipped: its lock is ${inTheWay(seen)}`
        if (holder.since !== undefined)
            return isOlder(holder.since, 1) ? `${skipped}; ${ADVICE}` : undefined
        // Advisory locks do not tell when a hold began. The hold is no older than its database session, so a young session rules out a hang.
        const sessionStart = inspector.sessionStartOf(holder)
        if (sessionStart !== undefined && !isOlder(sessionStart, 1))
            return undefined
        // An old session may have served many runs, so the mark must be old too.
        // With `retry`, a run writes the mark only when it succeeds. The mark is then that of the previous run, and must be two periods old.
        await sleep(TIME_TO_MARK)
        const mark = new Date(await inspector.mark())
        if (mark.getTime() === 0 || !isOlder(mark, retry ? 2 : 1))
            return undefined
        return `${skipped}, and the period of its last ${retry ? "success" : "start"} began ${ago(mark)} ago; ${ADVICE}`
    })
}

module.exports = { describeHungRun }
