import { LockManager } from "ipc-mutex"

const MIN_MINUTES = 15

/** @param {{ cron: string, timeZone: string }} input of a customer */
export function checkSchedule ({ cron, timeZone }) {
    const fields = String(cron).trim().split(/[\s\x85]+/), isInterval = /^@every/i.test(fields[0])
    // With a field for seconds, a preview can block the process for over a second.
    if (fields.length > 5 && !isInterval)
        throw new RangeError("write five fields, or an interval such as @every 2h")
    // A change of the clock can shorten one period of an interval, so measure it in UTC.
    const times = LockManager.previewSchedule({ cron, timeZone: isInterval ? "UTC" : timeZone }, 100)
    if (times.slice(1).some((time, index) => time.getTime() - times[index].getTime() < MIN_MINUTES * 60_000))
        throw new RangeError(`runs must be at least ${MIN_MINUTES} minutes apart`)
    return LockManager.previewSchedule({ cron, timeZone })
}

/**
 * Returns a function that makes this instance's schedules match your table.
 * @param {LockManager} locks
 * @param {() => Promise<{ id: string, cron: string, timeZone: string, paused: boolean, revision: string }[]>} readTenants
 * @param {(id: string, run: import("ipc-mutex").StoppableRun) => Promise<unknown>} work must be idempotent
 */
export function scheduleSyncer (locks, readTenants, work) {
    /** @type {Map<string, { revision: string, stop?: AbortController }>} */
    const applied = new Map()

    // Without the lock, an instance with outdated rows could remove a job that another has just resumed.
    return () => locks.withLock("report-schedules", { timeout: 20_000 }, async (lock) => {
        const tenants = await readTenants(), ids = new Set(tenants.map(({ id }) => id))
        const changed = tenants.filter(({ id, revision }) => applied.get(id)?.revision !== revision)
        const remove = (/** @type {string} */ id) => lock.aborted ? Promise.reject(lock.signal.reason) : locks.unschedule(`report:${id}`)

        for (const { id, cron, timeZone, revision } of changed.filter(({ paused }) => !paused)) {
            const stop = new AbortController()
            applied.get(id)?.stop?.abort()
            applied.set(id, { revision, stop })
            locks.schedule(`report:${id}`, { cron, timeZone, retry: true, signal: stop.signal }, (run) => work(id, run))
                .catch(console.error) // an invalid row stops only its own job
        }
        for (const { id, revision } of changed.filter(({ paused }) => paused)) {
            await remove(id)
            applied.set(id, { revision })
        }
        for (const id of [ ...applied.keys() ].filter((id) => !ids.has(id))) {
            await remove(id)
            applied.delete(id)
        }
    })
}
