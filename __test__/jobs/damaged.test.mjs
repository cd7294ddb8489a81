// Marks, runs, plans and reservations with damaged values. Each call and `status` give a result or a clear error.
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { inspect } from "node:util"
import { LockManager } from "../../index.mjs"
import { jobTables } from "../../lib/cli/job-table.js"
import { lockTable } from "../../lib/cli/lock-table.js"
import { withInspector } from "../../lib/inspector.js"
import { PATIENT, run } from "../cli/programs.mjs"
import { redis } from "../support/servers.mjs"

const SEED = Number(process.env.IPC_MUTEX_TEST_SEED ?? 1), COUNT = process.env.IPC_MUTEX_TEST_LONG ? 3000 : 300
const HOUR = 3_600_000, LAST_DATE = 8.64e15
/** The codes of a damaged mark, and of a plan whose cron expression or time zone cannot be read. */
const CLEAR_CODES = [ "ERR_SERVER", "ERR_INVALID_ARG_VALUE", "ERR_OUT_OF_RANGE" ]
const NONSENSE = /Invalid Date|Invalid time|NaN|Infinity|\[object /

/** As JSON. */
const NUMBERS = [ 0, 1, -1, 0.5, 1e21, 1e300, "1e999", "-1e999", 2 ** 53, LAST_DATE, LAST_DATE + 1, -LAST_DATE, Date.UTC(9999, 11, 31, 23), -1e14 ].map(String)
const OTHERS = [ null, true, "", " ", "x", "-1", "0x10", "9".repeat(30), "@every 1s", "0 0 30 2 *", "Mars/Olympus", [], [ 1 ], {}, { toString: 1 } ]
    .map((value) => JSON.stringify(value))
const DIGITS = [ "", 0, "01", "+1", -1, "x", LAST_DATE, LAST_DATE + 1, 2 ** 53 - 1, 2 ** 53, "9".repeat(16), "9".repeat(30) ].map(String)

let state = SEED
const below = (end) => Math.floor(end * (state = Math.imul(state, 1664525) + 1013904223 >>> 0) / 2 ** 32)
const pick = (values) => values[below(values.length)]

function damagedBody (fields) {
    const entries = Object.entries(fields).filter(([ , value ]) => value !== undefined).map(([ key, value ]) => [ key, JSON.stringify(value) ])
    for (let count = below(3); count > 0; count--) {
        const entry = pick(entries)
        entry[1] = pick(typeof fields[entry[0]] === "number" && below(4) > 0 ? NUMBERS : OTHERS)
    }
    const body = `{${entries.filter(() => below(40) > 0).map(([ key, value ]) => `"${key}":${value}`)}}`
    return below(10) > 0 ? body : pick([ body.slice(0, below(body.length)), pick(OTHERS) ])
}

/** The values of one name, by the ends of their keys. */
function damagedValues (name, now) {
    const period = now - now % HOUR - HOUR * below(3), timeZone = pick([ "UTC", "Europe/Berlin" ]), outcome = pick([ undefined, "succeeded", "failed" ])
    const digits = (sound) => below(8) > 0 ? sound : pick(DIGITS), record = (fields) => `${digits(7)} ${digits(now)} ${damagedBody(fields)}`
    const key = (id, end) => `{${id}/lock.IPC-Mutex-rpm}:${end}`
    return {
        [key(name, "period")]: below(3) > 0 ? String(period).padStart(16, "0") : pick(DIGITS),
        [key(name, "reservation")]: record({ owner: "owner", ms: pick([ HOUR, null ]), token: pick([ undefined, "5" ]) }),
        [key(`${name}%plan`, "run")]: record({
            cron: pick([ "0 * * * *", "@every 1h" ]), timeZone, since: period - 1, mark: pick([ 0, period ]), firstDue: pick([ undefined, now ])
        }),
        [key(name, "run")]: record({
            period, startedAt: period, token: "5", host: "host", pid: 1, label: "label", lastSuccess: period, failures: below(2), timeZone, offset: 0,
            retry: pick([ undefined, true ]), ...outcome ? { outcome, endedAt: period + 1, exitCode: 0 } : { stoppedAt: pick([ undefined, period + 1 ]) }
        })
    }
}

const server = await redis(after), url = server.url("", PATIENT), stored = new Map()
for (let number = 0; number < COUNT; number++) {
    const name = `job${number}`, values = damagedValues(name, Date.now())
    stored.set(name, values)
    await server.admin.command("MSET", ...Object.entries(values).flat())
}

const about = (name) => `with IPC_MUTEX_TEST_SEED=${SEED} and ${inspect(stored.get(name), { breakLength: Infinity })}`

/** Applies `call` to each name. `check` judges each result further. */
async function expectSense (t, call, check = () => {}) {
    const locks = new LockManager(url)
    t.after(() => locks.close())
    let results = 0
    for (const name of stored.keys()) {
        const outcome = await call(locks, name).then((result) => {
            results++
            check(result, about(name))
            return inspect(result, { depth: null })
        }, (error) => {
            assert.ok(CLEAR_CODES.includes(error.code), `${error.stack}\n${about(name)}`)
            return error.message
        })
        assert.doesNotMatch(outcome, NONSENSE, `${outcome}\n${about(name)}`)
    }
    assert.ok(results > COUNT / 2, `${results} results`)
}

function expectSensibleLines (lines) {
    assert.ok(lines.length > COUNT / 2, `${lines.length} lines`)
    for (const line of lines)
        assert.doesNotMatch(line, NONSENSE, `${line}\n${about(/job\d+/.exec(line)?.[0])}`)
}

for (const query of [ "lastPeriod", "lastRun", "nextRun" ])
    test(`${query}() survives damaged values`, (t) => expectSense(t, (locks, name) => locks[query](name)))

test("jobStatus() survives damaged values", (t) => expectSense(t, (locks, name) => locks.jobStatus(name), (status, input) => {
    assert.ok(status === null || Number.isSafeInteger(status.failures) && status.failures >= 0, `${status?.failures} failures ${input}`)
}))

test("reservation() survives damaged values", (t) => expectSense(t, (locks, name) => locks.reservation(name), (found, input) => {
    assert.ok(found === null || found.token >= 0n, `the token ${found?.token} ${input}`)
}))

for (const args of [ [], [ "--json" ], [ "--jobs" ], [ "--jobs", "--json" ] ])
    test(`${[ "status", ...args ].join(" ")} survives damaged values`, async (t) => {
        const { code, stdout, stderr } = await run(t, "ipc-mutex", [ "status", url, ...args ])
        assert.deepEqual({ code, stderr }, { code: 0, stderr: "" })
        expectSensibleLines(stdout.split(/\n(?! )/))
    })

test("the tables of status survive damaged values", () => withInspector({ url, name: "any" }, async (inspector) => {
    const jobs = await inspector.jobsWithRuns({ prefix: "", holders: true, onError: assert.ifError })
    const reports = (await inspector.reservations()).map(({ name, state }) => ({ name, held: [], pending: [], reservation: state }))
    for (const table of [ jobTables(jobs, 300), lockTable(reports, 300) ])
        expectSensibleLines(table.map(({ text }) => text))
}))

// The following tests replace some of the values.

test("tryReserve() and release() survive damaged values", (t) => expectSense(t, async (locks, name) => {
    await (await locks.tryReserve(name, HOUR) ?? await locks.reservation(name))?.release().catch(assert.fail)
    return await locks.reservation(name)
}, (found, input) => assert.equal(found, null, input)))

test("schedule() and unschedule() survive damaged values", async (t) => {
    const messages = []
    t.mock.method(process, "emitWarning", (warning) => messages.push(String(warning)))
    await expectSense(t, async (locks, name) => {
        const errors = [], onError = (error) => errors.push(error)
        const call = locks.schedule(name, { cron: "0 * * * *", timeZone: "Europe/Berlin", retry: true, onError }, () => {})
        const result = await locks.runNow(name).catch(onError)
        await Promise.all([ locks.unschedule(name), call ])
        if (errors.length > 0)
            throw errors.find(({ code }) => !CLEAR_CODES.includes(code)) ?? errors[0]
        return [ result, messages.splice(0) ]
    })
})
