// How long the respite of a call lasts that is made after a stop. adapters/shutdown-stopping.test.mjs has the same under onShutdown().
import assert from "node:assert/strict"
import { test } from "node:test"
import { LockManager } from "ipc-mutex"
import { createServer } from "ipc-mutex/testing"
import internals from "../../lib/manager.js"
import { aborted } from "../support/manager/world.mjs"
import { fakeRealTime } from "./real-time.mjs"

const RESPITE = 5000, PERIOD = { at: new Date(1000) }

function setUp (t) {
    const advance = fakeRealTime(t), server = createServer({ fakeTimers: true }), [ locks, other ] = [ 0, 1 ].map(() => new LockManager(server.url))
    t.after(() => Promise.all([ locks, other ].map((each) => each.close({ drain: 0 }))).then(() => server.close()))
    // The stop of a NestJS application, after which the manager goes on serving.
    return { locks, other, advance, stop: () => locks[internals.stopHolders]() }
}

/** Makes a call whose function returns at `stopping`, and resolves when that function has begun. */
async function running (call) {
    const { promise, resolve, reject } = Promise.withResolvers()
    const ended = call(({ stopping }) => {
        resolve(stopping)
        return aborted(stopping).then(() => "half")
    })
    ended.catch(reject)
    return { stopping: await promise, ended }
}

const underHandle = (take) => async (locks, fn) => {
    await using lock = await take(locks)
    return await fn(lock)
}

for (const [ title, call ] of Object.entries({
    "withLock()": (locks, fn) => locks.withLock("a", fn),
    "a try for several names": (locks, fn) => locks.withLock([ "a", "b" ], { ifAvailable: true }, fn),
    "an interruptible call": (locks, fn) => locks.withLock("a", { interruptible: true }, fn),
    "lock()": underHandle((locks) => locks.lock("a")),
    "tryLock()": underHandle((locks) => locks.tryLock("a")),
    "request()": (locks, fn) => locks.request("a", fn),
    "a permit": (locks, fn) => locks.semaphore("a", { permits: 2 }).withLock(fn)
}))
    test(`the respite of ${title} ends 5 s after the stop, and a later call has none`, async (t) => {
        const { locks, advance, stop } = setUp(t)
        await locks.open()
        stop()
        await advance(3000)
        const { stopping, ended } = await running((fn) => call(locks, fn))
        await advance(RESPITE - 3000 - 1)
        assert.equal(stopping.aborted, false)
        await advance(1)
        assert.equal(stopping.reason?.code, "ERR_CLOSED")
        assert.deepEqual([ await ended, await call(locks, (lock) => lock.stopping.reason?.code) ], [ "half", "ERR_CLOSED" ])
    })

test("a worker finishes the jobs of its backlog until the respite ends, which a second stop does not delay", async (t) => {
    const { locks, advance, stop } = setUp(t), outcomes = []
    stop()
    for (let job = 0; job < 7; job++) {
        if (job === 3)
            stop()
        outcomes.push(await locks.withLock(`job:${job}`, ({ stopping }) => advance(900).then(() => stopping.aborted ? "failed" : "done")))
    }
    assert.deepEqual(outcomes, [ ...Array(5).fill("done"), "failed", "failed" ])
})

test("shutdown() ends the respite, and gives none to the calls of a running function", async (t) => {
    const { locks, stop } = setUp(t)
    stop()
    let ending
    const codes = await locks.withLock("a", async ({ stopping }) => {
        ending = locks.shutdown()
        return [ (await aborted(stopping)).code, await locks.withLock("b", (lock) => lock.stopping.reason?.code) ]
    })
    await ending
    assert.deepEqual(codes, [ "ERR_CLOSED", "ERR_CLOSED" ])
})

test("a stop concerns only its own manager", async (t) => {
    const { locks, other, advance, stop } = setUp(t)
    stop()
    await advance(RESPITE)
    assert.deepEqual([ locks.stopping.aborted, other.stopping.aborted, await other.withLock("a", ({ stopping }) => stopping.aborted) ], [ true, false, false ])
})

for (const method of [ "shutdown", "close" ])
    for (const isEarly of [ true, false ])
        test(`locks.stopping aborts at ${method}(), if first read ${isEarly ? "before" : "after"} it`, async (t) => {
            const { locks } = setUp(t), early = isEarly ? locks.stopping : undefined
            assert.notEqual(early?.aborted, true)
            await locks[method]()
            assert.equal((early ?? locks.stopping).reason?.code, "ERR_CLOSED")
        })

test("a late once() without retry outlasts the respite, so it does not use up its period without its work", async (t) => {
    const { locks, other, advance, stop } = setUp(t)
    stop()
    const work = ({ stopping }) => advance(RESPITE + 1).then(() => stopping.aborted ? "half" : "whole")
    // The second job begins after the respite.
    for (const name of [ "first", "second" ]) {
        assert.deepEqual(await locks.once(name, PERIOD, work), { ran: true, value: "whole" })
        assert.equal((await other.once(name, PERIOD, assert.fail)).reason, "done")
    }
})

test("once() without retry is stopped by a stop that follows its call, and by shutdown()", async (t) => {
    const { locks, stop } = setUp(t)
    for (const [ name, end ] of [ [ "early", stop ], [ "late", () => locks.shutdown() ] ]) {
        const { stopping, ended } = await running((fn) => locks.once(name, PERIOD, fn))
        assert.equal(stopping.aborted, false)
        await Promise.all([ end(), ended ])
        assert.equal(stopping.reason.code, "ERR_CLOSED")
    }
})

test("a late once() with retry is stopped at the end of the respite, and leaves its period to another process", async (t) => {
    const { locks, other, advance, stop } = setUp(t), options = { ...PERIOD, retry: true }
    stop()
    const { stopping, ended } = await running((fn) => locks.once("job", options, fn))
    await advance(RESPITE - 1)
    assert.equal(stopping.aborted, false)
    await advance(1)
    assert.equal(stopping.aborted, true)
    await assert.rejects(ended, { code: "ERR_CLOSED" })
    assert.deepEqual(await other.once("job", options, () => "whole"), { ran: true, value: "whole" })
})
