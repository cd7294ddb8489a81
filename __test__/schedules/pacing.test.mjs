// The pacer of a manager's jobs. The tests set its clock and fire its timer, so the speed of the machine does not matter.
import assert from "node:assert/strict"
import { once } from "node:events"
import { test } from "node:test"
import { setImmediate as turn } from "node:timers/promises"
import { LockManager } from "../../index.mjs"
import { Pattern } from "../../lib/cron/pattern.js"
import { REAL_TIME } from "../../lib/host/clock.js"
import { StaggeredClock } from "../../lib/jobs/staggered-clock.js"
import { slackOf } from "../../lib/schedules/rules/next.js"
import { createServer } from "../../lib/testing/index.mjs"
import { relayed, worldOf } from "../jobs/world.mjs"
import { manager } from "../manager/world.mjs"
import { postgres, redis } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { steerClock } from "./clock.mjs"
import { Pacer, deadlineOf, steerPacer } from "./pacer.mjs"

const HOUR = 3_600_000, LONG = { timeout: 180_000 }, SLOTS = 64

function scene (t) {
    const time = steerPacer(t), pacer = new Pacer(REAL_TIME, () => time.now), started = [], slots = []
    return {
        time, pacer, started,
        enter (count, kind, ...rest) {
            for (let number = 0; number < count; number++)
                Promise.resolve(pacer.enter(kind, ...rest)).then((slot) => started.push(kind) && slots.push(slot))
        },
        /** Each task under way reads for `length` milliseconds, and ends. Resolves with the number of their successors. */
        async round (length, error) {
            await turn()
            const reads = slots.splice(0).map((free) => pacer.timed(error ? Promise.reject(error) : Promise.resolve()).then(free, free))
            time.now += length
            await Promise.all(reads).then(turn)
            return slots.length
        }
    }
}

test("a distant server gets more tasks, a slow one fewer, and one that refuses the least", async (t) => {
    const { enter, round, pacer } = scene(t)
    enter(50_000, "run")
    await round(20)
    const prompt = await round(20), slow = await round(100)
    assert.ok(prompt > 10 * SLOTS && slow < prompt && !pacer.hasJustFailed, `${prompt}, then ${slow}`)
    assert.deepEqual([ await round(1, { code: "ERR_CONNECT" }), pacer.hasJustFailed ], [ SLOTS, true ])
})

test("a delay that the tasks do not cause stops limiting them", async (t) => {
    const { enter, round } = scene(t)
    enter(50_000, "run")
    await round(0.1)
    for (let count = 0; count < 6; count++)
        await round(30)
    assert.ok(await round(30) > 10 * SLOTS)
})

test("due runs go before hourly reads, and a query does not wait for their burst", async (t) => {
    const { enter, round, started } = scene(t)
    enter(10, "idle")
    enter(200, "run")
    enter(1, "query")
    while (await round(0) > 0);
    assert.deepEqual([ started.indexOf("query"), started.indexOf("idle", 2), started.length ], [ 3, 203, 211 ])
})

test("a wait ends at its deadline or its signal, and stalled tasks give way", async (t) => {
    const { enter, time, started } = scene(t), stop = new AbortController(), news = () => turn().then(() => started.splice(0).length)
    enter(200, "run")
    enter(30, "run", 500)
    enter(3, "start", Infinity, stop.signal)
    enter(40, "query")
    assert.equal(await news(), SLOTS)
    stop.abort()
    assert.equal(await news(), 3)
    time.now = 500
    time.check()
    assert.equal(await news(), 30)
    for (let count = 1; count < 10; count++)
        time.check()
    assert.equal(await news(), 40 + SLOTS)
})

test("the deadline leaves a run most of its period and its maxDelay", () => {
    const wait = (cron, maxDelay, late = 0) => deadlineOf(0, slackOf({ pattern: Pattern.of(cron, "UTC"), maxDelay }, 100 * HOUR + late))
    assert.deepEqual([ wait("* * * * *", Infinity), wait("0 * * * *", 10_000), wait("0 * * * *", 10_000, 5000) ], [ 13_750, 1250, 0 ])
    assert.ok(wait("* * * * * *", Infinity) < 0)
})

test("runs that wait for scheduleConcurrency leave their slots to queries", async (t) => {
    const locks = new LockManager(createServer().url, { scheduleConcurrency: 1 })
    const options = { cron: "@yearly", timeZone: "UTC", immediately: true, retry: true }
    t.after(() => locks.shutdown())
    steerPacer(t)
    for (let number = 0; number <= 2 * SLOTS; number++)
        locks.schedule(`job${number}`, options, (run) => once(run.stopping, "abort"))
    let status
    locks.jobStatus(`job${2 * SLOTS}`).then((answer) => { status = answer })
    // The test server needs no timer, so a few turns are enough on any machine.
    for (let count = 0; count < 1000; count++)
        await turn()
    assert.equal(status?.cron, options.cron)
})

/** A manager with 200 nightly schedules. A job is in flight from when the relay sees the read of its plan, until it is in `ended`. */
async function service (t, options) {
    const world = await relayed(t, worldOf(await redis(t))), clock = steerClock(t, "2030-03-01T01:30Z"), locks = manager(t, world)
    const names = Array.from({ length: 200 }, (_, number) => `job${100 + number}`), seen = new Set(), ended = new Set(), flight = { most: 0 }
    const time = steerPacer(t)
    for (const name of names)
        locks.schedule(name, { cron: "0 3 * * *", timeZone: "UTC", ...options }, () => ended.add(name))
    assert.ok((await Promise.all(names.map((_, number) => locks.nextRun(names.at(-1 - number))))).every(Boolean))
    const watch = (onRequest) => world.proxy.screen((bytes) => {
        const text = bytes.toString("latin1")
        text.match(/job\d{3}(?=%plan)/g)?.forEach((name) => seen.add(name))
        flight.most = Math.max(flight.most, seen.size - ended.size)
        onRequest?.(text)
    })
    return { clock, time, locks, names, ended, flight, watch }
}

test("due runs reach the server a few at a time", async (t) => {
    const { clock, locks, names, ended, flight, watch } = await service(t)
    watch()
    clock.now += 1.5 * HOUR
    await waitFor(() => ended.size === names.length, LONG)
    await locks.shutdown()
    assert.ok(flight.most > 0 && flight.most <= SLOTS, `${flight.most}`)
})

test("calls of jobStatus() reach the server a few at a time, and shutdown() waits for all", async (t) => {
    const { locks, names, ended, flight, watch } = await service(t)
    watch()
    await Promise.all([ ...names.map((name) => locks.jobStatus(name).then(() => ended.add(name))), locks.shutdown() ])
    assert.ok(flight.most > 0 && flight.most <= SLOTS, `${flight.most}`)
})

test("hourly reads reach the server two at a time", async (t) => {
    const { clock, locks, names, ended, flight, watch } = await service(t)
    watch((text) => text.match(/job\d{3}(?=\/[^}]*\}:run)/g)?.forEach((name) => ended.add(name)))
    clock.now += HOUR / 2
    await waitFor(() => ended.size === names.length, LONG)
    await locks.shutdown()
    assert.ok(flight.most > 0 && flight.most <= 2, `${flight.most}`)
})

test("runs that could expire do not wait for others", async (t) => {
    const { clock, time, locks, names, ended } = await service(t, { maxDelay: 60_000 })
    const { enter } = Pacer.prototype
    let waiting = 0
    t.mock.method(Pacer.prototype, "enter", function (kind, ...rest) {
        // These slots are never freed.
        for (let count = 0; waiting === 0 && count < SLOTS; count++)
            enter.call(this, "run")
        waiting++
        return enter.call(this, kind, ...rest)
    })
    clock.now += 1.5 * HOUR
    await waitFor(() => waiting === names.length, LONG)
    assert.equal(ended.size, 0)
    clock.now += 15_000
    time.check()
    await waitFor(() => ended.size === names.length, LONG)
    await locks.shutdown()
})

test("after a long turn of the event loop, all expired timers are called", async () => {
    const clock = new StaggeredClock(), block = (length) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, length)
    let calls = 0
    await new Promise((resolve) => {
        for (let count = 0; count < 1000; count++)
            clock.setTimeout(() => resolve(calls++), 1)
        block(10)
    })
    block(200)
    await turn()
    assert.equal(calls, 1000)
})

test("claims that wait for a pooled connection leave their slots to the queries of running jobs", async (t) => {
    const server = await postgres(t, { database: "postgres", marks: true, mayCreate: true }), ran = []
    const locks = manager(t, worldOf(server, { pooler: "transaction", max_connections: 4 }))
    steerClock(t, "2030-03-01T01:30Z")
    steerPacer(t)
    for (let number = 0; number < 2 * SLOTS; number++)
        locks.schedule(`job${number}`, { cron: "@every 1d", immediately: true }, async ({ name }) => {
            for (const other of [ "a", "b", "c" ])
                await locks.jobStatus(other)
            ran.push(name)
        })
    await waitFor(() => ran.length === 2 * SLOTS, LONG)
    await locks.shutdown()
})
