// The names in a recording, and the calls that show what a release makes of them. Recordings depend on both: only add to them.
export const LONG = "n".repeat(300)
export const PERMITS = 5
/** No lease ends during a recording or a test. */
export const LEASE = Object.freeze({ ttl: 600, connect_timeout: 60 })

export const day = (number) => ({ at: new Date(Date.UTC(2020, 0, number)) })

/** The finite ones last 28 years, because a restore does not renew them. */
export const RESERVATIONS = [
    { name: "a/é", owner: "café \"#1\" \\ 'x'", ms: 9e11 },
    { name: LONG, owner: "o".repeat(256), ms: Infinity },
    { name: "extended", owner: "worker", ms: 600_000, extendTo: 9e11 },
    { name: "released", owner: "worker", ms: 9e11, isReleased: true }
]

export const CART = { name: [ "seat 2", "seat/é", "seat 1" ], owner: "cart", ms: 9e11 }

/** The record of its interrupt must not count as a reservation or a lock. */
export const INTERRUPTED = "chat/é"

/** Jobs with `record`, and how their runs end, day by day. The process of a run that hangs is killed, and its lock stolen. */
export const RUNS = { "run/é": [ "returns" ], [`run-${LONG}`]: [ "returns", "throws" ], "run-killed": [ "hangs" ] }

/** Scheduled jobs that have not run yet. `once()` has marked the second one before its plan was stored. */
export const PLANS = [ { name: "plan/é", cron: "0 3 1 JUL *", timeZone: "Asia/Tokyo" }, { name: `plan-${LONG}`, cron: "30 0 0 29 2 *", isMarked: true } ]

/** Scheduled jobs, and what is done to them. Each `runNow()` ends as named. */
export const STEERED = { "handed-over": [ "throws", "throws", "stops" ], removed: [ "unschedule" ] }

const plain = (value) => JSON.parse(JSON.stringify(value, (_, each) => typeof each === "bigint" ? String(each) : each))

async function isGranted (attempt) {
    const lock = await attempt
    await lock?.release()
    return lock !== null
}

async function surveyReservation (locks, { name, owner }) {
    const found = await locks.reservation(name), admitsAnother = await isGranted(locks.tryReserve(name, 600_000))
    const seen = { owner: found?.owner, token: found?.token, hasEnd: found && found.expires < 8.64e15, admitsAnother }
    const again = await locks.tryReserve(name, 600_000, { owner })
    return { ...seen, keepsToken: again.token === found?.token, isReleased: await again.release() }
}

async function surveyCart (locks, { name: names, owner }) {
    const found = await locks.reservation(names, { owner }), admitsAnother = await isGranted(locks.tryReserve([ names[0], "free seat" ], 600_000))
    return { tokens: [ ...found.tokens ].map(([ name, token ]) => ({ name, token })), admitsAnother, isReleased: await found.release() }
}

/** A stored interrupt stops no later call. */
async function surveyInterrupt (locks) {
    const isStopped = await locks.withLock(INTERRUPTED, { interruptible: true }, ({ stopping }) => stopping.aborted)
    return { isStopped, reservation: await locks.reservation(INTERRUPTED), next: await locks.withLock(INTERRUPTED, { interrupt: true }, () => "ran") }
}

/**
 * Queries, tries and runs each name with the package `Mutex`. Resolves to the results, as JSON has them.
 * @param {Record<string, boolean>} features of the recorded release
 * @param {string[]} [refused] the locks and jobs to leave out, because the server refuses their names
 */
export async function survey (Mutex, url, { hasReservations, hasRuns, hasPlans, hasStatus, hasFirstRuns, hasCarts, hasInterrupts }, refused = []) {
    const isAccepted = (name) => !refused.includes(name)
    const locks = new Mutex.LockManager(url), seen = { locks: {}, semaphores: {}, jobs: {} }
    try {
        for (const name of [ "a/é", "readers", "handed over", "stolen", "released", LONG ].filter(isAccepted)) {
            const mutex = new Mutex(url, { name })
            await mutex.open()
            seen.locks[name] = {
                ...await mutex.query().finally(() => mutex.close()),
                admits: { reader: await isGranted(locks.tryLock(name, { shared: true })), writer: await isGranted(locks.tryLock(name)) }
            }
        }
        for (const name of [ "partly taken", "awaited" ]) {
            const semaphore = locks.semaphore(name, { permits: PERMITS })
            seen.semaphores[name] = {
                ...await semaphore.query(),
                admits: { three: await isGranted(semaphore.tryLock({ weight: 3 })), two: await isGranted(semaphore.tryLock({ weight: 2 })) }
            }
        }
        for (const name of [ "job/é", `job ${LONG}`, "reset" ].filter(isAccepted)) {
            const run = async (number) => (await locks.once(name, day(number), () => {})).reason ?? "ran"
            seen.jobs[name] = [ await run(1), await run(2) ]
        }
        for (const each of hasReservations ? RESERVATIONS : [])
            (seen.reservations ??= {})[each.name] = await surveyReservation(locks, each)
        for (const name of hasRuns ? Object.keys(RUNS) : [])
            (seen.runs ??= {})[name] = await locks.lastRun(name)
        for (const { name } of hasPlans ? PLANS : [])
            (seen.plans ??= {})[name] = await locks.nextRun(name)
        for (const name of hasStatus ? Object.keys(STEERED) : [])
            (seen.statuses ??= {})[name] = await locks.jobStatus(name)
        if (hasFirstRuns)
            seen.firstRun = await locks.jobStatus("first-run")
        if (hasCarts)
            seen.cart = await surveyCart(locks, CART)
        if (hasInterrupts)
            seen.interrupt = await surveyInterrupt(locks)
        return plain(seen)
    }
    finally {
        await locks.close()
    }
}
