// The laws of a call in a shutdown. respite.test.mjs has the end of the respite.
import assert from "node:assert/strict"
import { AsyncLocalStorage } from "node:async_hooks"
import { test } from "node:test"
import { REAL_TIME } from "../../../lib/host/clock.js"
import internals from "../../../lib/manager.js"
import { aborted } from "../../support/manager/world.mjs"
import { turn, watch } from "./scenes.mjs"

/** The stop of a NestJS application, after which the manager goes on serving. */
const stop = (locks) => locks[internals.stopHolders]()

export function lawsOfStops (store, way) {
    test("shutdown() aborts `stopping`, whose listeners run in the call's context, and waits for the function", async (t) => {
        const { call, locks, isHeld, left } = await store.setUp(t, way), user = new AsyncLocalStorage()
        let ending, context
        const seen = await user.run("holder", call, {}, async ({ stopping, signal }) => {
            stopping.addEventListener("abort", () => { context = user.getStore() })
            const closed = watch(ending = user.run("admin", () => locks.shutdown()))
            await turn()
            return [ stopping.reason?.code, locks.stopping.reason?.code, await isHeld(), signal.aborted, closed.isSettled ]
        })
        await ending
        assert.deepEqual([ seen, context ], [ [ "ERR_CLOSED", "ERR_CLOSED", true, false, false ], "holder" ])
        await left()
    })

    test("a call that is made after a stop is not stopped from its start, but by the next stop", async (t) => {
        const { call, locks } = await store.setUp(t, way)
        // This respite has no timer, so no machine is too slow for it.
        t.mock.method(REAL_TIME, "setTimeout", () => ({}))
        stop(locks)
        REAL_TIME.setTimeout.mock.restore()
        const seen = await call({}, async ({ stopping }) => [ stopping.aborted, void stop(locks), (await aborted(stopping)).code ])
        assert.deepEqual(seen, [ false, undefined, "ERR_CLOSED" ])
    })

    if (!way.waits)
        return

    test("a stop concerns a call that waits", async (t) => {
        const { call, locks, hold, queued } = await store.setUp(t, way), held = await hold()
        const called = call({}, ({ stopping }) => stopping.reason?.code)
        await queued()
        stop(locks)
        await held.release()
        assert.equal(await called, "ERR_CLOSED")
    })

    test("with the manager's `stopping` as its signal, a waiter does not delay shutdown()", async (t) => {
        const { call, locks, hold, queued, left } = await store.setUp(t, way)
        await hold()
        const refused = assert.rejects(call({ signal: locks.stopping }, assert.fail), (error) => error === locks.stopping.reason)
        await queued()
        await Promise.all([ locks.shutdown(), refused ])
        await left(1)
    })
}
