// The option `immediately`, on the test server with fake timers.
import assert from "node:assert/strict"
import { once } from "node:events"
import { DAY, HOUR, MINUTE, SECOND, START, staged, storeOf } from "./stage.mjs"

const PLAIN = { cron: "0 3 * * *" }, FIRST = { ...PLAIN, immediately: true }, onError = () => {}

for (const options of [ {}, { maxDelay: SECOND }, { retry: true, catchUp: "each", maxDelay: 30 * DAY } ])
    staged(`three instances with ${JSON.stringify(options)} share one first run, and then follow the clock`, async ({ copy, job, ran, pass, warnings }) => {
        await pass(14 * MINUTE)
        for (let count = 0; count < 3; count++)
            copy().schedule("job", { cron: "@every 10m", immediately: true, ...options }, job)
        await pass(0)
        assert.deepEqual(ran, [ "00:10" ])
        await pass(6 * MINUTE)
        assert.deepEqual([ ran, warnings ], [ [ "00:10", "00:20" ], [] ])
    })

for (const hasRun of [ false, true ])
    for (const change of [ "restart", "changed expression", "resume" ])
        staged(`after a ${change}, a job that has ${hasRun ? "run gets no" : "never run gets a"} first run`, async ({ locks, copy, job, ran, pass }) => {
            locks.schedule("job", { cron: change === "changed expression" ? "0 2 * * *" : PLAIN.cron, immediately: hasRun }, () => {})
            await pass(MINUTE)
            await (change === "resume" ? locks.unschedule("job").then(() => pass(DAY)) : locks.shutdown())
            copy().schedule("job", FIRST, job)
            await pass(MINUTE)
            assert.deepEqual(ran, hasRun ? [] : [ "03:00" ])
        })

for (const [ minutes, expected ] of [ [ 1, [] ], [ 11, [ "00:10" ] ] ])
    staged(`${minutes} minutes after a once(), the current period runs unless it is marked`, async ({ locks, job, ran, pass, warnings }) => {
        await locks.once("job", { every: 10 * MINUTE }, () => {})
        await pass(minutes * MINUTE)
        locks.schedule("job", { cron: "@every 10m", immediately: true }, job)
        await pass(MINUTE)
        assert.deepEqual([ ran, warnings ], [ expected, [] ])
    })

staged("a first run is overdue a minute after the call, and a later start runs it despite maxDelay", async ({ locks, copy, job, ran, pass, warnings }) => {
    const options = { ...FIRST, maxDelay: 5 * MINUTE }, status = () => locks.jobStatus("job").then(({ health, dueAt }) => [ health, Number(dueAt) ])
    await locks.lock("job")
    locks.schedule("job", options, job)
    await pass(MINUTE)
    assert.deepEqual(await status(), [ "ok", START ])
    await pass(SECOND)
    assert.deepEqual(await status(), [ "overdue", START ])
    await locks.close()
    await pass(DAY)
    copy().schedule("job", options, job)
    await pass(0)
    assert.deepEqual(ran, [ "03:00" ])
    assert.match(warnings.join(), /has skipped 2029-12-31T03:00:00Z;/)
})

staged("a job that has never run keeps its backlog", async ({ locks, copy, job, ran, pass }) => {
    const options = { cron: "30 * * * *", catchUp: "each", maxDelay: DAY }
    locks.schedule("job", options, job)
    await pass(0)
    await Promise.all([ locks.shutdown(), pass(2 * HOUR) ])
    copy().schedule("job", { ...options, immediately: true }, job)
    await pass(0)
    assert.deepEqual(ran, [ "00:30", "01:30" ])
})

staged("a first run is handed over within maxDelay after the call", async ({ locks, copy, job, ran, pass, warnings }) => {
    const options = { ...FIRST, retry: true, maxDelay: HOUR }
    locks.schedule("job", options, (run) => once(run.stopping, "abort"))
    await pass(MINUTE)
    await locks.shutdown()
    copy().schedule("job", options, job)
    await pass(0)
    assert.deepEqual([ ran, warnings ], [ [ "03:00" ], [] ])
})

for (const [ cron, start ] of [ [ PLAIN.cron, START ], [ PLAIN.cron, 0 ], [ "@every 3h", 0 ], [ "@every 3h", 500 ] ]) {
    staged(`"${cron}" has a first run with a clock that starts at ${start}`, async ({ copy, pass, step, warnings }) => {
        const periods = [], first = start === START ? START - 21 * HOUR : 0
        step(start - START)
        for (let count = 0; count < 2; count++) {
            copy().schedule("job", { cron, immediately: true }, ({ period }) => periods.push(Number(period)))
            await pass(0)
            assert.deepEqual(periods, [ first ])
        }
        const { health, nextRun, lastRun } = await copy().jobStatus("job")
        await pass(3 * HOUR)
        assert.deepEqual([ periods, health, Number(lastRun.period), warnings ], [ [ first, Number(nextRun) ], "ok", first, [] ])
    })

    staged(`the first run of "${cron}" at ${start} is retried until maxDelay after the call`, async ({ locks, pass, step, warnings }) => {
        const seconds = []
        step(start - START)
        locks.schedule("job", { cron, immediately: true, retry: true, maxDelay: 10 * SECOND, onError }, () => {
            seconds.push(Math.round((Date.now() - start) / SECOND))
            throw new Error("broken")
        })
        await pass(HOUR)
        assert.deepEqual([ seconds, warnings.length ], [ [ 0, 1, 2, 4, 8 ], 1 ])
    })
}

staged("a first run is not repeated once a running instance has restored lost data", async ({ locks, copy, job, ran, pass, warnings }, t) => {
    const store = storeOf(t)
    locks.schedule("job", FIRST, job)
    await pass(MINUTE)
    await store.lose("job", "job%plan")
    await pass(HOUR)
    copy().schedule("job", FIRST, job)
    await pass(HOUR)
    assert.deepEqual([ ran, warnings ], [ [ "03:00" ], [] ])
})

staged("with scheduleConcurrency: 0, no first run is done or stored", async ({ locks, copy, job, ran, pass }) => {
    copy({ scheduleConcurrency: 0 }).schedule("job", FIRST, job)
    await pass(MINUTE)
    assert.deepEqual([ ran, await locks.jobStatus("job") ], [ [], null ])
})

staged("a restart does not renew maxDelay for a first run that has failed", async ({ locks, copy, job, ran, pass }) => {
    const options = { ...FIRST, retry: true, maxDelay: MINUTE, onError }
    locks.schedule("job", options, () => Promise.reject(new Error("broken")))
    await pass(2 * MINUTE)
    await locks.shutdown()
    copy().schedule("job", options, job)
    await pass(HOUR)
    assert.deepEqual(ran, [])
})

for (const options of [ {}, { catchUp: "each", maxDelay: DAY } ])
    staged(`with ${JSON.stringify(options)}, a time that comes before the first read is the first run`, async ({ locks, job, ran, pass, step, warnings }) => {
        step(10 * MINUTE - 50)
        locks.schedule("job", { cron: "@every 10m", immediately: true, ...options }, job)
        step(100)
        await pass(MINUTE)
        assert.deepEqual([ ran, warnings ], [ [ "00:10" ], [] ])
    })
