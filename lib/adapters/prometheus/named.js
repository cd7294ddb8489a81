// @ts-check
"use strict"

/* The metrics of leaders and jobs, whose label `id` is the manager's prefix and the name. */

const { setTimeout: sleep } = require("node:timers/promises")
const { printFailure } = require("../../messages/failure.js")

/** @typedef {{ locks: import("./options.js").Expected["locks"], name: string }} Job */

/** How many milliseconds a scrape waits for the store. Prometheus waits 10 s by default. */
const READ_TIMEOUT = 5000
const HEALTHS = [ "ok", "failing", "overdue", "unknown" ]

/**
 * Runs `read` for all jobs, and waits at most `READ_TIMEOUT`. Errors are only logged, so that a scrape still delivers the other metrics in an outage.
 * @template T
 * @param {Map<string, Job>} jobs by id
 * @param {(job: Job, id: string) => Promise<T> | undefined} read
 * @returns {Promise<Map<string, T | undefined>>} the answers that came in time, by id
 */
async function readAll (jobs, read) {
    const answers = new Map(), done = new AbortController()
    const reads = Array.from(jobs, async ([ id, job ]) => {
        try {
            answers.set(id, await read(job, id))
        }
        catch (error) {
            printFailure(`the metrics cannot read the job ${JSON.stringify(id)}`, error)
        }
    })
    await Promise.race([ Promise.all(reads), sleep(READ_TIMEOUT, undefined, { ref: false, signal: done.signal }) ])
    done.abort()
    return answers
}

class NamedMetrics {
    #activity
    /** @type {string[]} */
    #prefixes = []
    /** @type {Set<string>} */
    #leaders = new Set()
    /** @type {Map<string, Job>} by id */
    #schedules = new Map()
    /** @type {Map<string, Job & { seconds: number }>} those of `once()`, by id */
    #jobs = new Map()
    #leader
    #health
    #skips
    #lastSkip
    #lastSuccess
    #expectedSince
    #maxAge

    /**
     * @param {import("./metrics.js").Create} create
     * @param {import("./activity.js").Activity} activity
     */
    constructor (create, activity) {
        const labelNames = [ "id" ]
        this.#activity = activity
        /**
         * Makes a gauge that the registry's `resetMetrics()` does not clear. Such a gauge holds the only copy of its value, which is still true after a reset.
         * @type {(name: string, help: string, more: { aggregator: "sum" | "min" | "max", collect?: () => Promise<void> }) => any}
         */
        const lasting = (name, help, more) => Object.assign(create("Gauge", name, help, { labelNames, ...more }), { reset () {} })
        this.#leader = lasting("leader", "1 while this process leads", { aggregator: "sum" })
        this.#health = create("Gauge", "job_health",
            "1 for the health that jobStatus() reports; unknown if the job has no schedule, or its status cannot be read",
            { labelNames: [ "id", "health" ], aggregator: "max", collect: () => this.#readHealth() })
        this.#skips = create("Counter", "job_skips_total", "warnings about one or more skipped runs", { labelNames, collect: () => this.#showSkips() })
        // An instance often warns of skipped runs at its start, before the first scrape. The counter's increase() would miss that; this timestamp shows it.
        this.#lastSkip = lasting("job_last_skip_timestamp_seconds", "when the job last warned of skipped runs", { aggregator: "max" })
        this.#lastSuccess = lasting("job_last_success_timestamp_seconds", "when the job last succeeded",
            { aggregator: "max", collect: () => this.#readSuccesses() })
        this.#expectedSince = lasting("job_expected_since_timestamp_seconds", "since when this process expects the job", { aggregator: "min" })
        this.#maxAge = lasting("job_max_age_seconds", "time that may pass between two successes", { aggregator: "max" })
    }

    /**
     * Sets which leaders and jobs are measured. Those that were listed before keep their values, and those that are no longer listed lose their series.
     * @param {import("./options.js").Expected[]} all
     */
    list (all) {
        const leaders = new Set(all.flatMap(({ prefix, leaders }) => leaders.map((name) => prefix + name)))
        const schedules = new Map(all.flatMap(({ locks, prefix, schedules }) => schedules.map((name) => [ prefix + name, { locks, name } ])))
        const jobs = new Map(all.flatMap(({ locks, prefix, jobs }) => jobs.map(([ name, seconds ]) => [ prefix + name, { locks, name, seconds } ])))
        removeSeries([ this.#leader ], this.#leaders, leaders)
        removeSeries([ this.#skips, this.#lastSkip ], this.#schedules.keys(), schedules)
        removeSeries([ this.#lastSuccess, this.#expectedSince, this.#maxAge ], this.#jobs.keys(), jobs)

        const { led } = this.#activity
        for (const id of [ ...leaders, ...led ])
            this.#leader.set({ id }, Number(led.has(id)))
        for (const [ id, { seconds } ] of jobs) {
            this.#maxAge.set({ id }, seconds)
            if (!this.#jobs.has(id))
                this.#expectedSince.setToCurrentTime({ id })
        }
        this.#prefixes = all.map(({ prefix }) => prefix)
        this.#leaders = leaders
        this.#schedules = schedules
        this.#jobs = jobs
        this.#showSkips()
    }

    /**
     * Updates the gauge of a leader after this thread has begun or ceased to lead.
     * @param {string} id
     */
    showLeader (id) {
        this.#leader.set({ id }, Number(this.#activity.led.has(id)))
    }

    /** @param {string} id */
    jobSucceeded (id) {
        if (this.#jobs.has(id))
            this.#lastSuccess.setToCurrentTime({ id })
    }

    /**
     * Counts a warning about skipped runs. The warning lacks the manager's prefix, so it counts for each listed schedule of that name.
     * @param {string | undefined} name
     */
    jobSkipped (name) {
        const ids = this.#prefixes.map((prefix) => prefix + name).filter((id) => name !== undefined && this.#schedules.get(id)?.name === name)
        for (const id of ids.length > 0 ? ids : [ "(other)" ]) {
            this.#skips.inc({ id })
            this.#lastSkip.setToCurrentTime({ id })
        }
    }

    /** Gives each listed schedule a count, also after a reset, so that increase() sees its first skip. */
    #showSkips () {
        for (const id of this.#schedules.keys())
            this.#skips.inc({ id }, 0)
    }

    async #readHealth () {
        const statuses = await readAll(this.#schedules, ({ locks, name }) => locks?.jobStatus(name))
        this.#health.reset()
        for (const id of this.#schedules.keys())
            for (const health of HEALTHS)
                this.#health.set({ id, health }, Number(health === (statuses.get(id)?.health ?? "unknown")))
    }

    /** Reads when each job last succeeded. An answer that comes too late for this scrape still sets the gauge, so the next scrape shows it. */
    async #readSuccesses () {
        await readAll(this.#jobs, async ({ locks, name }, id) => {
            const run = await locks?.lastRun(name)
            if (run?.lastSuccess && this.#jobs.has(id))
                this.#lastSuccess.set({ id }, run.lastSuccess.getTime() / 1000)
        })
    }
}

/**
 * @param {Array<{ remove (labels: object): void }>} metrics
 * @param {Iterable<string>} ids
 * @param {{ has (id: string): boolean }} kept
 */
function removeSeries (metrics, ids, kept) {
    for (const id of ids)
        if (!kept.has(id))
            metrics.forEach((metric) => metric.remove({ id }))
}

module.exports = { NamedMetrics }
