// jobStatus(), runNow(), unschedule(), previewSchedule(), run.stopping and scheduleConcurrency.
import assert from "node:assert/strict"
import { once } from "node:events"
import { LockManager } from "../../index.mjs"
import { DAY, HOUR, MINUTE, SECOND, START, cron, staged } from "./stage.mjs"

const verdict = (locks) => locks.jobStatus("job").then(({ health, failures }) => `${health} ${failures}`)
const untilStopping = (run) => once(run.stopping, "abort")
const fail = () => Promise.reject(new Error("broken")), onError = () => {}

staged("a job is failing from its first failure to its next success, also while it runs", async ({ locks, pass, work }) => {
    const seen = []
    let runs = 0
    locks.schedule("job", { cron: "* * * * *", onError }, () => work(90 * SECOND).then(++runs <= 2 ? fail : undefined))
    await pass(MINUTE + SECOND)
    for (let probe = 0; probe < 4; probe++, await pass(90 * SECOND))
        seen.push(await verdict(locks))
    assert.deepEqual(seen, [ "ok 0", "failing 1", "failing 2", "ok 0" ])
})

staged("a failure that once() has mended does not count against the next run", async ({ locks, pass, work }) => {
    locks.schedule("job", { cron: "0 3 * * *", onError }, (run) => run.period < START + DAY ? fail() : work(HOUR))
    await pass(12.5 * HOUR)
    await locks.once("job", { every: HOUR }, () => {})
    await pass(15 * HOUR)
    assert.deepEqual([ await verdict(locks), (await locks.lastRun("job")).state ], [ "ok 0", "running" ])
})

for (const [ ending, end ] of Object.entries({ returns: () => {}, throws: (run) => run.stopping.throwIfAborted() }))
    staged(`with retry, a job that ${ending} at run.stopping is handed over`, async ({ locks, copy, job, ran, pass, warnings }) => {
        const standby = copy()
        locks.schedule("job", { cron, retry: true }, (run) => untilStopping(run).then(() => ran.push(run.signal.aborted) && end(run)))
        await pass(HOUR)
        standby.schedule("job", { cron, retry: true }, job)
        await pass(20 * MINUTE)
        await locks.shutdown()
        assert.equal(await verdict(standby), "ok 0")
        await pass(30 * SECOND)
        assert.deepEqual([ ran, warnings ], [ [ false, "01:00" ], [] ])
    })

for (const [ kind, options, after, error ] of [
    [ "without retry", {}, undefined, "AbortError" ],
    [ "after maxDelay", { retry: true, maxDelay: MINUTE }, undefined, "AbortError" ],
    [ "with an error of its own", { retry: true }, fail, "Error" ]
])
    staged(`a job that stops ${kind} has failed`, async ({ locks, copy, pass }) => {
        const errors = []
        locks.schedule("job", { cron, ...options, onError: ({ name }) => errors.push(name) }, (run) => untilStopping(run).then(after))
        await pass(1.5 * HOUR)
        await locks.shutdown()
        assert.deepEqual([ errors, await verdict(copy()) ], [ [ error ], "failing 1" ])
    })

staged("run.stopping aborts at a loss, and the run is repeated", async ({ locks, copy, pass }) => {
    const errors = [], reasons = []
    locks.schedule("job", { cron: "0 1 * * *", retry: true, onError: ({ code }) => errors.push(code) }, async (run) => {
        if (reasons.length === 0)
            await untilStopping(run)
        reasons.push(run.stopping.reason?.code)
    })
    await pass(1.5 * HOUR)
    await copy().withLock("job", { steal: true }, () => {})
    await pass(10 * MINUTE)
    assert.deepEqual([ reasons, errors, await verdict(locks) ], [ [ "ERR_LOCK_LOST", undefined ], [ "ERR_LOCK_LOST" ], "ok 0" ])
})

staged("a run that is handed over to another pattern is reported once, and runNow() finishes it", async ({ locks, copy, job, ran, pass, warnings }) => {
    const next = copy()
    locks.schedule("job", { cron: "0 1 * * *", retry: true }, untilStopping)
    await pass(1.5 * HOUR)
    next.schedule("job", { cron: "0 9 * * *", retry: true }, job)
    await pass(MINUTE)
    await locks.shutdown()
    await pass(3 * HOUR)
    assert.match(warnings.join("\n"), /^SCHEDULE_MISSED .* 2030-01-01T01:00:00Z halfway.*$/)
    await next.runNow("job")
    await pass(6 * HOUR)
    assert.deepEqual(ran, [ "01:00", "09:00" ])
})

staged("the warning about skipped times has the job's name as JSON in one line", async ({ copy, job, pass, step }) => {
    const name = "a\n\"b\"\u2028"
    copy({ prefix: "shop:" }).schedule(name, { cron }, job)
    await pass(0)
    step(2 * HOUR)
    await pass(MINUTE)
    const [ , { detail } ] = process.emitWarning.mock.calls[0].arguments
    assert.deepEqual([ JSON.parse(detail), /^.*$/.test(detail) ], [ { job: name }, true ])
})

staged("runNow() keeps the order of a backlog, and ignores the backoff", async ({ locks, job, ran, pass }) => {
    let isBroken = true
    locks.schedule("job", { cron, retry: true, catchUp: "each", maxDelay: DAY, onError }, (run) => isBroken ? fail() : job(run))
    await pass(2.5 * HOUR)
    isBroken = false
    assert.deepEqual([ await locks.runNow("job"), [ ...ran ], await verdict(locks) ], [ { ran: true, value: 1 }, [ "01:00" ], "overdue 0" ])
    await pass(HOUR)
    assert.deepEqual([ ran, await verdict(locks) ], [ [ "01:00", "02:00", "03:00" ], "ok 0" ])
})

staged("after a once() between two times, runNow() repeats the scheduled time", async ({ locks, job, ran, pass, warnings }) => {
    locks.schedule("job", { cron: "0 3 * * *" }, job)
    await pass(12.5 * HOUR)
    await locks.once("job", { every: HOUR }, () => {})
    await locks.runNow("job")
    await pass(DAY)
    assert.deepEqual([ ran, warnings, await verdict(locks) ], [ [ "03:00", "03:00", "03:00" ], [], "ok 0" ])
})

staged("runNow() does not take the period of a recorded once()", async ({ locks, job, ran, pass }) => {
    locks.schedule("job", { cron }, job)
    await pass(HOUR)
    for (const fn of [ () => {}, fail ]) {
        await pass(10 * MINUTE)
        await locks.once("job", { every: MINUTE, record: true }, fn).catch(onError)
        await locks.runNow("job")
    }
    await pass(HOUR)
    assert.deepEqual(ran, [ "01:00", "01:00", "01:00", "02:00" ])
})

staged("once() with the failed period skips a time that always fails", async ({ locks, copy, job, ran, pass }) => {
    const operator = copy()
    locks.schedule("job", { cron, retry: true, catchUp: "each", maxDelay: DAY, onError }, (run) => run.period > START + HOUR ? job(run) : fail())
    await pass(2.5 * HOUR)
    await operator.once("job", { at: (await operator.lastRun("job")).period, record: true }, () => {})
    await pass(5 * MINUTE)
    assert.deepEqual([ ran, await verdict(locks) ], [ [ "02:00" ], "ok 0" ])
})

staged("runNow() needs a schedule, and the schedule's end waits for its run", async ({ locks, pass, work }) => {
    const log = []
    await assert.rejects(locks.runNow("job"), /runNow\("job"\) needs a call of schedule/)
    locks.schedule("job", { cron }, () => work(MINUTE).then(() => log.push("worked"))).then(() => log.push("ended"))
    const result = locks.runNow("job")
    await pass(SECOND)
    await Promise.all([ locks.shutdown(), pass(MINUTE) ])
    assert.deepEqual([ log, (await result).ran, await locks.runNow("job") ], [ [ "worked", "ended" ], true, { ran: false, reason: "closing" } ])
})

staged("unschedule() stops all instances, and they resume without catching up", async ({ locks, copy, job, ran, pass, warnings }) => {
    const other = copy(), options = { cron, catchUp: "each", maxDelay: DAY }, call = locks.schedule("job", options, job)
    other.schedule("job", options, job)
    await pass(1.5 * HOUR)
    await Promise.all([ locks.unschedule("job"), call ])
    await pass(3 * HOUR)
    assert.equal(await other.jobStatus("job"), null)
    locks.unschedule("job")
    locks.schedule("job", options, job)
    assert.equal(await verdict(locks), "ok 0")
    await locks.shutdown()
    await pass(HOUR)
    assert.deepEqual([ ran, warnings ], [ [ "01:00", "05:00" ], [] ])
})

staged("a job can remove its own schedule", async ({ locks, job, ran, pass }) => {
    const call = locks.schedule("job", { cron }, (run) => locks.unschedule("job").then(() => job(run)))
    await Promise.all([ call, pass(3 * HOUR) ])
    assert.deepEqual([ ran, (await locks.lastRun("job")).state ], [ [ "01:00" ], "succeeded" ])
})

staged("scheduleConcurrency claims only the times that it runs, and drops a removed job from its queue", async ({ locks, copy, pass, work }) => {
    const first = copy({ scheduleConcurrency: 2 }), started = []
    const start = (each) => [ ..."abcdefg" ].forEach((name) => each.schedule(name, { cron }, () => started.push(name) && work(MINUTE)))
    start(first)
    await pass(HOUR + SECOND)
    assert.equal(started.length, 2)
    await first.close()
    start(copy({ scheduleConcurrency: 2 }))
    await pass(SECOND)
    const removed = [ ..."abcdefg" ].find((name) => !started.includes(name))
    await locks.unschedule(removed)
    await pass(5 * MINUTE)
    assert.equal([ ...started, removed ].sort().join(""), "abcdefg")
})

staged("a hung run frees its turn at maxHold", async ({ copy, job, ran, pass }) => {
    const locks = copy({ scheduleConcurrency: 1 })
    for (const name of [ "a", "b" ])
        locks.schedule(name, { cron, maxHold: MINUTE, onError }, (run) => new Promise(() => job(run)))
    await pass(HOUR + MINUTE + SECOND)
    assert.deepEqual(ran, [ "01:00", "01:00" ])
})

staged("scheduleConcurrency: 0 stores and runs nothing, but checks the options", async ({ copy, job, ran, pass }) => {
    const locks = copy({ scheduleConcurrency: 0 }), call = locks.schedule("job", { cron }, job)
    await assert.rejects(locks.schedule("other", { cron: "0 25 * * *" }, job), ({ message, cause }) => /hours/.test(message) && /"other"/.test(cause.message))
    await pass(2 * HOUR)
    assert.deepEqual([ ran, await locks.jobStatus("job") ], [ [], null ])
    await Promise.all([ locks.shutdown(), call ])
    for (const scheduleConcurrency of [ "0", -1, 1.5, NaN ])
        assert.throws(() => copy({ scheduleConcurrency }), /scheduleConcurrency/)
})

staged("previewSchedule() lists the next times, and throws for wrong options", () => {
    assert.deepEqual(LockManager.previewSchedule({ cron }), [ 1, 2, 3, 4, 5 ].map((hour) => new Date(START + hour * HOUR)))
    assert.deepEqual(LockManager.previewSchedule({ cron: "0 3 * * *", timeZone: "Asia/Tokyo" }, 1), [ new Date(START + 18 * HOUR) ])
    assert.throws(() => LockManager.previewSchedule({ cron: "0 25 * * *" }), /hours/)
    for (const count of [ 0, 1.5, 1001, "5" ])
        assert.throws(() => LockManager.previewSchedule({ cron }, count), /count/)
})
