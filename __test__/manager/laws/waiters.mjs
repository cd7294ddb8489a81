// The laws of a call whose lock is busy, unless it steals or skips.
import assert from "node:assert/strict"
import { getEventListeners } from "node:events"
import { test } from "node:test"
import { turn, watch } from "./scenes.mjs"
import { FIRST_STAGE, behindSibling, inQueue } from "./stages.mjs"

const TIMEOUT = 1000

export function lawsOfWaiters (store, way) {
    test("the function runs only after the holder's release, and the signal keeps no listener", async (t) => {
        const { call, hold, queued } = await store.setUp(t, way), held = await hold(), { signal } = new AbortController()
        let isReleased = false
        const called = call({ signal }, () => isReleased)
        await queued()
        isReleased = true
        await held.release()
        assert.equal(await called, true)
        await turn()
        assert.deepEqual(getEventListeners(signal, "abort"), [])
    })

    test("a timeout and a signal each end the wait, and leave nothing in the queue", async (t) => {
        const { call, hold, queued, left, outcome } = await store.setUp(t, way), stop = new AbortController()
        await hold()
        assert.equal((await outcome(call({ timeout: 30 }, assert.fail))).error?.code, "ERR_TIMEOUT")
        await left(1)
        const refused = assert.rejects(call({ signal: stop.signal }, assert.fail), (error) => error === stop.signal.reason)
        await queued()
        stop.abort(new Error("left"))
        await refused
        await left(1)
    })

    if (!store.hasFakeClock)
        return
    // A semaphore does not nest.
    for (const stage of way.target === "semaphore" || way.stages.length === 0 ? [ inQueue ] : way.stages)
        lawsOfStage(store, way, stage)
    if (!way.misses.includes("all"))
        for (const timeout of way.misses.includes("timeout") ? [ undefined ] : [ undefined, TIMEOUT ])
            test(`a call under its own handle is a deadlock${timeout ? ", at the manager's timeout" : ""}`, async (t) => {
                const { call, locks, name, outcome } = await store.setUp(t, way, { detectDeadlocks: true, timeout })
                const { error } = await outcome((async () => {
                    const held = await locks.lock(name)
                    await call({}, assert.fail)
                    await held.release()
                })())
                assert.equal(error?.code, "ERR_DEADLOCK")
            })
}

function lawsOfStage (store, way, stage) {
    /** Resolves to what `watch()` shows of a call that has waited in the stage, and now waits in the queue. */
    async function waiting (scene, options) {
        let seen
        await stage(scene, () => { seen = watch(scene.call(options, assert.fail)) })
        await turn()
        return seen
    }

    for (const [ whose, own, ofManager ] of [ [ "its", TIMEOUT, undefined ], [ "the manager's", undefined, TIMEOUT ] ])
        test(`${stage.name}: ${whose} timeout covers all stages, and the message names it`, async (t) => {
            const scene = await store.setUp(t, way, { timeout: ofManager }), seen = await waiting(scene, own || way.has("timeout") ? { timeout: own } : {})
            await scene.advance(TIMEOUT - FIRST_STAGE - 1)
            assert.equal(seen.isSettled, false)
            await scene.advance(1)
            assert.equal(seen.error?.code, "ERR_TIMEOUT")
            // An overridden lock() gets only public options, and so the time that is left as its `timeout`.
            assert.match(seen.error.message, new RegExp(` ${way.isSubclass && stage === behindSibling ? TIMEOUT - FIRST_STAGE : TIMEOUT} ms`))
        })

    test(`${stage.name}: Infinity turns the manager's timeout off, and the signal's reason comes back`, async (t) => {
        const scene = await store.setUp(t, way, { timeout: TIMEOUT }), stop = new AbortController()
        const seen = await waiting(scene, { timeout: Infinity, signal: stop.signal })
        await scene.advance(5 * TIMEOUT)
        stop.abort(new Error("left"))
        await turn()
        assert.equal(seen.error, stop.signal.reason)
    })
}
