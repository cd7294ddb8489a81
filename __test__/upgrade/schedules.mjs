// Instances of two releases share one schedule through an upgrade and a rollback.
import assert from "node:assert/strict"
import { freshId } from "../support/world.mjs"
import { waitFor } from "../support/waiting.mjs"
import { startFleet } from "./releases.mjs"

const CALLS = [ "setClock", "behave", "nextRun", "lastRun", "jobStatus", "unschedule", "stop" ]

export async function sharesSchedule (t, url) {
    const name = freshId(), fleet = [], months = []
    let now = Date.UTC(2020, 0, 2)
    const start = async (release) => fleet.push(...await startFleet(t, "schedule-copy.mjs", CALLS, url, [ release ], name, String(now)))
    const stopOldest = async () => months.push(...await fleet.shift().stop())
    function until (month, condition) {
        now = Math.max(now, Date.UTC(2020, month - 1, 1, 3))
        return waitFor(() => (now += 10_000) && Promise.all(fleet.map((copy) => copy.setClock(now))).then(condition), { timeout: 120_000 })
    }
    const untilDone = (month) => until(month, async () => (await fleet.at(-1).nextRun())?.getUTCMonth() === month)
    async function leaveUnfinished (month, behaviour, state) {
        await fleet[0].behave(behaviour)
        await until(month, () => fleet[0].lastRun().then((run) => run.state === state && run.period.getUTCMonth() === month - 1))
    }

    await start("earlier")
    await untilDone(1)
    await untilDone(2)
    await leaveUnfinished(3, "fail", "failed")
    await stopOldest()
    await start("earlier")
    await start("current")
    await untilDone(3)
    await untilDone(4)
    await stopOldest()
    await untilDone(5)
    await until(5, async () => (await fleet[0].jobStatus()).health === "ok")

    await leaveUnfinished(6, "hand over", "running")
    await start("earlier")
    await stopOldest()
    await untilDone(6)
    await leaveUnfinished(7, "fail", "failed")
    await stopOldest()

    await start("current")
    await untilDone(7)
    await fleet[0].unschedule()
    await stopOldest()
    now = Date.UTC(2020, 7, 2)
    await start("earlier")
    await untilDone(8)
    await untilDone(9)
    await stopOldest()
    assert.deepEqual(months.sort(), [ 2, 3, 4, 5, 6, 7, 9 ])
}

/** The current release has an interval and a first run, and the earlier one the equal cron expression. */
export async function sharesInterval (t, url) {
    const name = freshId(), fleet = [], log = [], daily = { cron: "0 0 * * *", timeZone: "UTC" }, interval = { ...daily, cron: "@every 1d", immediately: true }
    let now = Date.UTC(2020, 0, 1, 1)
    const start = async (release, options) =>
        fleet.push(...await startFleet(t, "schedule-copy.mjs", CALLS, url, [ release ], name, String(now), JSON.stringify(options)))
    const stopOldest = async () => log.push(...await fleet.shift().stop())
    function until (day, state = "succeeded") {
        now = Math.max(now, Date.UTC(2020, 0, day))
        const hasState = () => fleet[0].lastRun().then((run) => run?.state === state && run.period.getUTCDate() === day)
        return waitFor(() => (now += 5000) && Promise.all(fleet.map((copy) => copy.setClock(now))).then(hasState), { timeout: 120_000 })
    }

    await start("current", { ...daily, immediately: true, firstBehaviour: "hand over" })
    await until(1, "running")
    await start("earlier", daily)
    await stopOldest()
    await until(1)
    for (const [ day, release, options ] of [ [ 2, "current", interval ], [ 4, "earlier", daily ] ]) {
        await start(release, options)
        await until(day)
        await stopOldest()
        await until(day + 1)
    }
    await stopOldest()
    // The other entries are warnings of the two cron expressions.
    assert.deepEqual(log.filter(Number.isInteger).sort(), [ 1, 2, 3, 4, 5 ])
}
