// How long each caller of a function keeps its lock for each shape of returned promises. returned-work.mjs has other returned work, on every store.
import assert from "node:assert/strict"
import { describe, test } from "node:test"
import { LockManager } from "ipc-mutex"
import { createServer } from "ipc-mutex/testing"
import { watch } from "../support/manager/world.mjs"
import { warningsOf } from "../support/warnings.mjs"
import { fakeRealTime } from "./real-time.mjs"

const LIMIT = 10_000

/** Runs one scheduled run, and settles like it. */
async function scheduled (locks, fn) {
    const stop = new AbortController(), errors = []
    await locks.schedule("a", { cron: "@every 1d", immediately: true, signal: stop.signal, onError: (error) => errors.push(error) }, () => {
        stop.abort()
        return fn()
    })
    if (errors.length > 0)
        throw errors[0]
}

/** Each runs `fn` under the lock "a". */
const CALLERS = {
    "withLock()": (locks, fn) => locks.withLock("a", fn),
    "withLock() with rejectOnLoss": (locks, fn) => locks.withLock("a", { rejectOnLoss: true }, fn),
    "a nested call with reentrant": (locks, fn) => locks.withLock("a", () => locks.withLock("a", fn)),
    "once()": (locks, fn) => locks.once("a", { at: new Date(1000), retry: true }, fn),
    "schedule()": scheduled,
    "lead()": (locks, fn) => locks.lead("a", (_term) => fn())
}

const MIXED = {
    "a mixed array": (work) => [ false, work, { id: 3 } ],
    "an array of arrays": (work) => [ [ Promise.resolve() ], [ work ] ]
}

const HANDED_OUT = {
    "a pair": (work) => [ work, true ],
    "an array in an object": (work) => ({ all: [ work ] }),
    "an array on the third level": (work) => [ [ [ work ] ] ]
}

/** Makes a call whose function returns `shape(work.promise)`, and resolves when it has returned. */
async function begin (t, title, shape) {
    const advance = fakeRealTime(t), server = createServer({ fakeTimers: true }), work = Promise.withResolvers(), begun = Promise.withResolvers()
    const locks = new LockManager(server.url, { reentrant: title.includes("reentrant") })
    t.after(() => locks.close({ drain: 0 }).then(() => server.close()))
    const call = watch(CALLERS[title](locks, () => {
        begun.resolve()
        return shape(work.promise)
    }))
    await Promise.race([ begun.promise, call.promise ])
    /** Whether the call still has its lock after so many further milliseconds. */
    const lasts = (ms) => advance(ms).then(() => locks.isLocked("a")).then((isLocked) => isLocked && !call.settled)
    return { call: call.promise, work, lasts }
}

// The first, because a process gives this warning only once.
test("a mixed array causes a warning only if it outlasts its lock", async (t) => {
    const warnings = warningsOf(t, "IPC_MUTEX_LAZY_RESULT")
    for (const [ ms, count ] of [ [ LIMIT - 1, 0 ], [ LIMIT, 1 ] ])
        await t.test(`after ${ms} ms`, async (t) => {
            const { call, work, lasts } = await begin(t, "withLock()", MIXED["a mixed array"])
            await lasts(ms)
            work.resolve()
            assert.equal((await call)[1], work.promise)
            await lasts(LIMIT)
            assert.deepEqual(warnings.map((text) => /lock "a" returned an array with promises/.test(text)), Array(count).fill(true))
        })
})

for (const title of Object.keys(CALLERS))
    describe(title, () => {
        test("nothing but promises, as from toArray() of an iterator helper, keep the lock without a limit", async (t) => {
            const { call, work, lasts } = await begin(t, title, (promise) => [ Promise.resolve(), promise ].values().map((each) => each).toArray())
            assert.deepEqual([ await lasts(LIMIT + 1), await lasts(3_600_000) ], [ true, true ])
            work.resolve()
            await call
            assert.equal(await lasts(0), false)
        })

        for (const [ kind, shape ] of Object.entries(MIXED)) {
            test(`${kind} keeps the lock until its promises have settled, and their error fails the call`, async (t) => {
                const { call, work, lasts } = await begin(t, title, shape), error = new Error("declined")
                assert.equal(await lasts(LIMIT - 1), true)
                work.reject(error)
                await assert.rejects(call, (thrown) => thrown === error)
            })

            test(`${kind} keeps the lock for at most 10 s`, async (t) => {
                const { call, lasts } = await begin(t, title, shape)
                assert.deepEqual([ await lasts(LIMIT - 1), await lasts(1) ], [ true, false ])
                await call
            })
        }

        test("the error of a mixed array fails the call, even if another promise outlasts the 10 s", async (t) => {
            const { call, work, lasts } = await begin(t, title, (promise) => [ false, new Promise(() => {}), promise ]), error = new Error("declined")
            work.reject(error)
            assert.deepEqual([ await lasts(LIMIT - 1), await lasts(1) ], [ true, false ])
            await assert.rejects(call, (thrown) => thrown === error)
        })

        for (const [ kind, shape ] of Object.entries(HANDED_OUT))
            test(`${kind} is handed out at once`, async (t) => {
                const { call, lasts } = await begin(t, title, shape)
                await call
                assert.equal(await lasts(0), false)
            })

        test("an iterator helper is refused", async (t) => {
            const { call } = await begin(t, title, () => new Map([ [ 1, 1 ] ]).values().map(assert.fail))
            await assert.rejects(call, { code: "ERR_INVALID_ARG_VALUE", message: /a lazy iterator.*toArray\(\)/ })
        })
    })
