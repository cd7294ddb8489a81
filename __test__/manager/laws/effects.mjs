// What each option does. It must do so in each way that has it, so that no layer drops an option in silence.
import assert from "node:assert/strict"
import { test } from "node:test"
import { rejection } from "../../support/manager/world.mjs"
import { watch } from "./scenes.mjs"
import { LONG } from "./ways.mjs"

/** For each option, the title of its law, and the law. */
export const EFFECTS = {
    timeout: [ "does not limit the function", async ({ call, advance }) => {
        assert.equal(await call({ timeout: LONG / 2 }, async (lock) => await advance?.(LONG / 2 + 1) ?? lock.stopping.aborted), false)
    } ],

    signal: [ "runs nothing if it has aborted, and does not stop a function that has begun", async ({ call, left }) => {
        const stop = new AbortController(), options = { signal: stop.signal }
        assert.equal(await call(options, (lock) => stop.abort(new Error("left")) ?? lock.stopping.aborted), false)
        assert.equal(await rejection(call(options, assert.fail)), stop.signal.reason)
        await left()
    } ],

    shared: [ "runs beside another reader", async ({ call, hold }) => {
        await hold({ shared: true })
        assert.equal(await call({}, ({ mode }) => mode), "shared")
    } ],

    steal: [ "takes the lock from its holder", async ({ call, hold }) => {
        const held = await hold()
        assert.equal(await call({}, () => "ran"), "ran")
        await assert.rejects(held.release(), { code: "ERR_LOCK_LOST" })
    } ],

    token: [ "decides whether the handle has a token", async ({ call, name }) => {
        const tokenOf = (lock) => lock.token ?? lock.tokens?.get(name)
        assert.deepEqual([ await call({}, tokenOf), typeof await call({ token: true }, tokenOf) ], [ undefined, "bigint" ])
    } ],

    maxHold: [ "frees the lock of a function that hangs", async ({ call, left, until }) => {
        const hung = Promise.withResolvers()
        let signal
        const called = call({ maxHold: 30 }, (lock) => {
            signal = lock.signal
            return hung.promise
        })
        // In real time, the limit can end before the function begins. The call then rejects without it.
        const seen = watch(called)
        await until(() => signal?.aborted ?? seen.isSettled)
        await left()
        hung.resolve()
        await assert.rejects(called, { code: "ERR_LOCK_LOST", message: /maxHold/ })
    } ],

    label: [ "shows in a query", async ({ call, entries }) => {
        assert.deepEqual(new Set((await call({}, () => entries("held"))).map(({ label }) => label)), new Set([ "import" ]))
    } ],

    interrupt: [ "stops the holder, and waits for its release", async ({ call, hold, until }) => {
        const held = await hold({ interruptible: true })
        let isReleased = false
        const called = call({}, () => isReleased)
        await until(() => held.stopping.aborted)
        isReleased = true
        await held.release()
        assert.deepEqual([ held.stopping.reason.code, await called ], [ "ERR_INTERRUPTED", true ])
    } ],

    interruptible: [ "lets an interrupt stop the function, which keeps its lock", async ({ call, other, name, until, isHeld }) => {
        assert.deepEqual(await call({}, async ({ stopping }) => {
            await other.interrupt(name)
            await until(() => stopping.aborted)
            return [ stopping.reason.code, await isHeld() ]
        }), [ "ERR_INTERRUPTED", true ])
    } ],

    rejectOnLoss: [ "does not wait for a function that hangs", async ({ call, lose }) => {
        const hung = Promise.withResolvers()
        await assert.rejects(call({}, (lock) => lose(lock).then(() => hung.promise)), { code: "ERR_LOCK_LOST" })
        hung.resolve()
    } ],

    coalesce: [ "gives concurrent calls one result, unless lock() is overridden", async ({ call }, way) => {
        const results = await Promise.all([ 1, 2, 3 ].map((value) => call({}, () => value)))
        assert.deepEqual(results, way.isSubclass ? [ 1, 2, 3 ] : [ 1, 1, 1 ])
    } ],

    ifAvailable: [ "gives null for a busy lock, leaves nothing, and runs once the lock is free", async ({ call, hold, left }) => {
        const held = await hold()
        assert.deepEqual(await Promise.all([ 1, 2, 3 ].map(() => call({}, assert.fail))), [ null, null, null ])
        await left(1)
        await held.release()
        await left()
        assert.equal(await call({}, () => "ran"), "ran")
    } ],

    weight: [ "takes that many permits", async ({ call, other, name }) => {
        assert.equal(await call({}, () => other.semaphore(name, { permits: 2 }).tryLock()), null)
    } ]
}

export function lawsOfOptions (store, way) {
    for (const [ option, [ title, law ] ] of Object.entries(EFFECTS))
        if (way.has(option))
            test(`${option} ${title}`, async (t) => await law(await store.setUp(t, way), way))
}
