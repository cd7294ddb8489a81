// What prom-client's clusterMetrics() makes of the metrics of several workers, and which rules of alerts.yml fire on it. This process is the primary.
import assert from "node:assert/strict"
import { spawnSync } from "node:child_process"
import cluster from "node:cluster"
import { once } from "node:events"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { test } from "node:test"
import { fileURLToPath } from "node:url"
import { AggregatorRegistry } from "prom-client"
import { atEnd } from "../support/ending.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { promtool, redis } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"

const RULES = fileURLToPath(new URL("../../examples/prometheus/alerts.yml", import.meta.url))
const PATIENT = { ttl: 60, connect_timeout: 60 }
const registry = new AggregatorRegistry()
cluster.setupPrimary({ exec: fileURLToPath(new URL("measured-worker.mjs", import.meta.url)), execArgv: [], silent: true })

/** Forks a worker, and gives it the commands. Resolves to a function that gives it a further one. */
async function fork (t, ...commands) {
    const worker = cluster.fork({ NODE_TEST_CONTEXT: undefined }), exited = once(worker, "exit")
    let answers = 0, expected = 1, stderr = ""
    worker.on("message", (message) => { answers += Number(message === "done") })
    worker.process.stderr.on("data", (text) => { stderr += text })
    atEnd(t, () => Promise.all([ exited, worker.process.kill("SIGKILL") ]))
    const answered = () => waitFor(() => answers === expected, { timeout: 120_000, what: "a worker", hopeless: () => worker.isDead() && stderr })
    async function tell (...command) {
        expected++
        worker.send(command)
        await answered()
    }
    await answered()
    for (const command of commands)
        await tell(...command)
    return tell
}

/** Resolves to the first scrape that has the expected values. Its keys are the series without `ipc_mutex_` and without quotes. */
async function scrape (expected) {
    let text
    const valuesOf = () => Object.fromEntries([ ...text.replaceAll("\"", "").matchAll(/^ipc_mutex_(\S+) (\S+)$/gm) ].map(([ , key, value ]) => [ key, +value ]))
    await waitFor(async () => {
        text = await registry.clusterMetrics()
        return Object.entries(expected).every(([ key, value ]) => valuesOf()[key] === value)
    }, { timeout: 60_000, what: () => `${JSON.stringify(expected)} in ${text?.replace(/^(#|.*_bucket).*\n/gm, "")}` })
    return { text, values: valuesOf() }
}

/** Asserts which alerts fire at `minute`, if each scrape since the year 1970 began gave `text`. */
async function assertAlerts (t, { text }, minute, expected) {
    const series = [ ...text.matchAll(/^(ipc_mutex_\S+) (\S+)$/gm) ].map(([ , name, value ]) => ({ series: name, values: `${value}+0x${minute}` }))
    const file = join(lockFolder(t), "test.json"), rules = readFileSync(RULES, "utf8")
    expected.forEach((name) => assert.ok(rules.includes(`alert: ${name}\n`), name))
    const firing = {
        expr: "count by (alertname) (ALERTS{alertstate=\"firing\"})",
        eval_time: `${minute}m`,
        exp_samples: expected.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 }))
    }
    writeFileSync(file, JSON.stringify({ rule_files: [ RULES ], tests: [ { interval: "1m", input_series: series, promql_expr_test: [ firing ] } ] }))
    const { status, stdout, stderr } = spawnSync(await promtool(), [ "test", "rules", file ])
    assert.equal(status, 0, `${stdout}${stderr}`)
}

const health = (name) => `job_health{id=bill,health=${name}}`

test("a job that fails reads 1 and fires its alert, also beside a worker that cannot read it", async (t) => {
    const server = await redis(t), measure = (url) => [ "measure", url, { schedules: [ "bill" ] } ], url = server.url("", PATIENT)
    await fork(t, measure(url), [ "schedule", "bill", "* * * * * *" ])
    await fork(t, measure(url))
    // On a slow machine, a job of each second skips runs, which has an alert of its own.
    const healths = async (expected) => ({ text: (await scrape(expected)).text.replace(/^.*_skip.*\n/gm, "") })
    await assertAlerts(t, await healths({ [health("failing")]: 1, [health("ok")]: 0, [health("overdue")]: 0, [health("unknown")]: 0 }), 6, [ "JobFailed" ])
    await fork(t, measure("spm:"))
    await assertAlerts(t, await healths({ [health("failing")]: 1, [health("overdue")]: 0, [health("unknown")]: 1 }), 6, [ "JobFailed" ])
})

test("a job has no status only while no worker reads one", async (t) => {
    const measure = [ "measure", "spm:", { schedules: [ "bill" ] } ], [ first ] = [ await fork(t, measure), await fork(t, measure) ]
    await assertAlerts(t, await scrape({ [health("unknown")]: 1, [health("ok")]: 0 }), 6, [ "JobHasNoStatus" ])
    await first("setTime", 86_400)
    await first("schedule", "bill", "0 3 1 6 *")
    await assertAlerts(t, await scrape({ [health("unknown")]: 1, [health("ok")]: 1 }), 6, [])
})

test("a job is expected since the oldest worker's start, and the latest success counts, also after a reset", async (t) => {
    const startAt = (seconds) => fork(t, [ "setTime", seconds ], [ "measure", "spm:", { jobs: { report: 600 } } ])
    const stale = await startAt(60), fresh = await startAt(120)
    await startAt(660)
    const expected = { "job_expected_since_timestamp_seconds{id=report}": 60, "job_max_age_seconds{id=report}": 600 }, before = await scrape(expected)
    await assertAlerts(t, before, 11, [])
    await assertAlerts(t, before, 12, [ "JobDidNotSucceed" ])
    for (const [ worker, seconds ] of [ [ stale, 720 ], [ fresh, 900 ] ]) {
        await worker("setTime", seconds)
        await worker("succeed", "report")
        await worker("reset")
    }
    const after = await scrape({ ...expected, "job_last_success_timestamp_seconds{id=report}": 900 })
    await assertAlerts(t, after, 25, [])
    await assertAlerts(t, after, 26, [ "JobDidNotSucceed" ])
})

test("the warnings of skipped runs add up, and their alert ends ten minutes after the latest", async (t) => {
    for (const seconds of [ 120, 180 ])
        await fork(t, [ "setTime", seconds ], [ "measure", "spm:" ], [ "skip", "bill" ])
    const scraped = await scrape({ "job_skips_total{id=(other)}": 2, "job_last_skip_timestamp_seconds{id=(other)}": 180 })
    await assertAlerts(t, scraped, 12, [ "JobSkippedRuns" ])
    await assertAlerts(t, scraped, 13, [])
})

test("the oldest hold is that of one worker, and calls, waiters and losses add up", async (t) => {
    const holder = () => fork(t, [ "measure", "spm:" ], [ "lock", "a" ], [ "lock", "a", { steal: true } ], [ "wait", "a" ], [ "ageHolds", 301 ])
    const [ first ] = [ await holder(), await holder() ], labels = "model=spm,mode=exclusive"
    await assertAlerts(t, await scrape({
        [`waiting{${labels}}`]: 2,
        [`wait_seconds_count{${labels},outcome=granted}`]: 4,
        [`hold_seconds_count{${labels},outcome=ERR_LOCK_LOST}`]: 2,
        lost_holds_total: 2
    }), 1, [])
    await first("ageHolds", 300)
    await assertAlerts(t, await scrape({}), 1, [ "LockHeldTooLong" ])
})

test("the leaders add up, and one is enough", async (t) => {
    const measure = [ "measure", "spm:", { leaders: [ "feed" ] } ], [ first, second ] = [ await fork(t, measure), await fork(t, measure) ]
    await assertAlerts(t, await scrape({ "leader{id=feed}": 0 }), 3, [ "NoLeader" ])
    await first("lead", "feed")
    await assertAlerts(t, await scrape({ "leader{id=feed}": 1 }), 3, [])
    await second("lead", "feed")
    await scrape({ "leader{id=feed}": 2 })
})
