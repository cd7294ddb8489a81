// The option `coalesce`, on every store.
import { test } from "node:test"
import assert from "node:assert/strict"
import { aborted, fresh, manager, watch } from "../support/manager/world.mjs"

export const JOIN = { coalesce: true }

/** The result of each call, or the code of its error, or that error. */
export const outcomes = async (calls) => (await Promise.allSettled(calls)).map(({ value, reason }) => value ?? reason?.code ?? reason)

/** Makes a call, and resolves when its function has begun. That runs until `end()` or `fail()`. */
export async function running (locks, name, options) {
    const begun = Promise.withResolvers(), { promise, resolve: end, reject: fail } = Promise.withResolvers()
    const call = locks.withLock(name, { ...JOIN, ...options }, (lock) => {
        begun.resolve(lock)
        return promise
    })
    call.catch(begun.reject)
    return { call, end, fail, lock: await begun.promise }
}

export function coalescing (world) {
    test("the callers of each manager share one lock and one result, beyond maxPending, and nothing is kept", async (t) => {
        const managers = [ 0, 1 ].map(() => manager(t, world, { maxPending: 2 })), name = fresh()
        let cached, runs = 0, fills = 0
        const get = (locks) => locks.withLock(name, JOIN, async () => {
            runs++
            return cached ??= await new Promise((resolve) => setImmediate(resolve, { fill: ++fills }))
        })
        const values = await Promise.all(managers.flatMap((locks) => Array.from({ length: 100 }, () => get(locks))))
        assert.deepEqual([ new Set(values).size, fills, runs ], [ 1, 1, 2 ])
        cached = undefined
        assert.deepEqual(await get(managers[0]), { fill: 2 })
    })

    test("an error of the function fails all its callers, and no later one", async (t) => {
        const locks = manager(t, world), name = fresh(), error = new Error("down"), first = await running(locks, name)
        const joined = locks.withLock(name, JOIN, assert.fail)
        first.fail(error)
        assert.ok((await outcomes([ first.call, joined ])).every((thrown) => thrown === error))
        assert.equal(await locks.withLock(name, JOIN, () => "later"), "later")
    })

    test("each caller keeps its timeout and signal, and the next takes over the wait for the lock", async (t) => {
        const locks = manager(t, world), name = fresh(), held = await manager(t, world).lock(name), stop = new AbortController()
        const call = (options, value) => locks.withLock(name, { ...JOIN, ...options }, () => value)
        await locks.open()
        const leaving = [ call({ timeout: 20 }), call({ timeout: 40 }), call({ signal: stop.signal }), call({ signal: stop.signal }), call({ timeout: 0 }) ]
        const staying = [ call({}, "sixth"), call({}, "seventh") ], left = outcomes(leaving)
        await assert.rejects(leaving[1], { code: "ERR_TIMEOUT", message: /within 40 ms/ })
        stop.abort("left")
        assert.deepEqual(await left, [ "ERR_TIMEOUT", "ERR_TIMEOUT", "left", "left", "ERR_TIMEOUT" ])
        await held.release()
        assert.deepEqual(await outcomes(staying), [ "sixth", "sixth" ])
    })

    test("what a function returns after its caller's signal has aborted stays with that caller", async (t) => {
        const locks = manager(t, world), name = fresh(), stop = new AbortController(), first = await running(locks, name, { signal: stop.signal })
        const others = [ "whole", "third" ].map((value) => locks.withLock(name, JOIN, () => value))
        stop.abort()
        first.end("half")
        assert.deepEqual(await outcomes([ first.call, ...others ]), [ "half", "whole", "whole" ])
    })

    test("at a loss the next caller takes over at once, and nobody gets the late result", async (t) => {
        const locks = manager(t, world), name = fresh(), hung = await running(locks, name, { maxHold: 600_000 })
        const next = running(locks, name), third = watch(locks.withLock(name, JOIN, assert.fail))
        await hung.lock.extend(1).catch(() => {})
        await aborted(hung.lock.signal)
        const second = await next
        hung.end("stale")
        await assert.rejects(hung.call, { code: "ERR_LOCK_LOST" })
        const fourth = locks.withLock(name, JOIN, assert.fail)
        second.end("fresh")
        assert.deepEqual(await outcomes([ second.call, third.promise, fourth ]), [ "fresh", "fresh", "fresh" ])
    })

    test("shutdown() serves the joined callers, also after a takeover", async (t) => {
        const locks = manager(t, world), name = fresh(), stop = new AbortController(), first = await running(locks, name, { signal: stop.signal })
        const others = [ "second", "third" ].map((value) => locks.withLock(name, JOIN, () => value)), finished = locks.shutdown()
        stop.abort()
        first.end("first")
        assert.deepEqual(await outcomes([ first.call, ...others, finished ]), [ "first", "second", "second", undefined ])
    })

    test("in a shutdown, a function that has read `stopping` keeps its result to itself, and one that has not shares it", async (t) => {
        const locks = manager(t, world), name = fresh(), first = await running(locks, name), { stopping } = first.lock
        const others = [ "whole", "third" ].map((value) => locks.withLock(name, JOIN, () => value)), finished = locks.shutdown()
        await aborted(stopping)
        first.end("half")
        assert.deepEqual(await outcomes([ first.call, ...others, finished ]), [ "half", "whole", "whole", undefined ])
    })
}
