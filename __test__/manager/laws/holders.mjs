// The laws of a call that gets its lock.
import assert from "node:assert/strict"
import { test } from "node:test"
import { rejection } from "../../support/manager/world.mjs"
import { turn, watch } from "./scenes.mjs"

export function lawsOfHolders (store, way) {
    test("the function runs under the lock, its result comes back, and nothing stays held", async (t) => {
        const { call, isHeld, left } = await store.setUp(t, way)
        assert.deepEqual(await call({}, async () => [ "result", await isHeld() ]), [ "result", true ])
        await left()
    })

    test("a throw releases, and comes back without `finished`", async (t) => {
        const { call, left } = await store.setUp(t, way), error = new Error("declined")
        await assert.rejects(call({}, () => Promise.reject(error)), (thrown) => thrown === error && !("finished" in error))
        await left()
    })

    test("a loss aborts both signals and rejects, with `finished` if the call has waited for the function", async (t) => {
        const { call, lose, left, until } = await store.setUp(t, way)
        let reasons
        const error = await rejection(call({}, async (lock) => {
            await lose(lock)
            await turn()
            return reasons = [ lock.signal.reason?.code, lock.stopping.reason?.code ]
        }))
        await until(() => reasons)
        assert.deepEqual([ error.code, ...reasons ], Array(3).fill("ERR_LOCK_LOST"))
        assert.deepEqual(error.finished, way.has("rejectOnLoss") ? undefined : { value: reasons })
        await left()
    })

    test("the lock lasts until the returned promises have settled, and the first error comes back", async (t) => {
        const { call, advance, isHeld, left, until } = await store.setUp(t, way), work = Promise.withResolvers(), error = new Error("declined")
        let hasReturned = false
        const called = call({}, () => {
            hasReturned = true
            return [ work.promise, turn().then(() => Promise.reject(error)) ]
        })
        const seen = watch(called)
        await until(() => hasReturned)
        await advance?.(60_000)
        assert.deepEqual([ await isHeld(), seen.isSettled ], [ true, false ])
        work.resolve()
        assert.equal(await rejection(called), error)
        await left()
    })

    test("work that has yet to run is refused as a result, and releases", async (t) => {
        const { call, left } = await store.setUp(t, way)
        await assert.rejects(call({}, () => [ 1 ].values().map(assert.fail)), { code: "ERR_INVALID_ARG_VALUE", message: /a lazy iterator/ })
        await left()
    })
}
