// @ts-check
"use strict"

/* Whether the holder behind which `exec --once-every` skips a period has hung. Cron mails any output, so a healthy overlap must stay silent. */

const { setTimeout: sleep } = require("node:timers/promises")
const { withInspector } = require("../inspector.js")
const { ago, inTheWay } = require("./words.js")

/** Cron's calls are not exactly one period apart. A holder may be younger than a period by a tenth, and by at most so many milliseconds. */
const MOST_JITTER = 60_000
/** How many milliseconds another machine gets to mark the period whose lock it has just taken. */
const TIME_TO_MARK = 1000

const ADVICE = "max_hold=<seconds> in a server's URL ends such runs"

/**
 * @param {{ url: string, name: string }} subject
 * @param {{ every: number, retry: boolean }} schedule `every` is in milliseconds
 * @returns {Promise<string | undefined>} the line about a holder that is older than one period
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
        // Advisory locks do not tell when a hold began. It is no older than its session, but a session may serve many runs.
        const sessionStart = inspector.sessionStartOf(holder)
        if (sessionStart !== undefined && !isOlder(sessionStart, 1))
            return undefined
        // So the mark must be old too. With `retry`, it is that of the run before the holder's.
        await sleep(TIME_TO_MARK)
        const mark = new Date(await inspector.mark())
        if (mark.getTime() === 0 || !isOlder(mark, retry ? 2 : 1))
            return undefined
        return `${skipped}, and the period of its last ${retry ? "success" : "start"} began ${ago(mark)} ago; ${ADVICE}`
    })
}

module.exports = { describeHungRun }
