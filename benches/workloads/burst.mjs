// One instance that takes a free lock every 10 ms, while its schedules start, fall due and are scraped:
//   node burst.mjs <folder of the package> <URL> <prefix> <schedules>
import { createRequire } from "node:module"
import { setTimeout as sleep } from "node:timers/promises"

const [ folder, url, prefix, count ] = process.argv.slice(2), { LockManager } = createRequire(import.meta.url)(folder)
const locks = new LockManager(url, { prefix }), names = Array.from({ length: Number(count) }, (_, index) => `job:${index}`)
const PAUSE = 10, figures = {}, ran = new Set()
let orders = 0, onLastRun

/** A lock's time counts from when its timer was due, so it includes a blocked event loop. */
async function beside (phase, burst) {
    let isOver = false, slowest = 0
    const ended = sleep(0).then(burst).finally(() => { isOver = true })
    while (!isOver) {
        const due = performance.now() + PAUSE
        await sleep(PAUSE)
        await locks.withLock(`order:${orders++}`, () => {})
        slowest = Math.max(slowest, performance.now() - due)
    }
    Object.assign(figures, { [`${phase}Lock`]: slowest, [`${phase}Time`]: await ended })
}

const timed = (work) => async () => {
    const begun = performance.now()
    await work()
    return performance.now() - begun
}

await Promise.all(Array.from({ length: 50 }, () => locks.withLock(`order:${orders++}`, () => {})))
await locks.jobStatus("none")
// The plans must be stored well before then, because schedules that are about to fall due are not paced.
const tick = new Date(1000 * Math.ceil((Date.now() + 9000 + 2 * count) / 1000))
const options = { cron: `${tick.getUTCSeconds()} ${tick.getUTCMinutes()} ${tick.getUTCHours()} * * *`, timeZone: "UTC", retry: true }
await beside("start", timed(() => {
    for (const name of names)
        locks.schedule(name, options, () => ran.add(name).size === names.length && onLastRun(Date.now() - tick))
    return locks.nextRun(names.at(-1))
}))
if (Date.now() > tick)
    throw new Error("the schedules have started too slowly")
const lastRun = new Promise((resolve) => { onLastRun = resolve })
await sleep(tick - Date.now() - 50)
await beside("due", () => lastRun.then((time) => sleep(500, time)))
await beside("scrape", timed(() => Promise.all(names.map((name) => locks.jobStatus(name)))))
await locks.shutdown()
process.send({ name: "figures", figures })
