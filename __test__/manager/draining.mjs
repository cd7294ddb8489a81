// close({ drain }) of a manager and of a mutex.
import { test } from "node:test"
import assert from "node:assert/strict"
import { waiting } from "../support/world.mjs"
import { deferred, fresh, manager, opened, watch } from "../support/manager/world.mjs"

const CLOSED = { code: "ERR_CLOSED" }

export function draining (world) {
    test("drain: a running job keeps its lock, while waiting and new calls reject", async (t) => {
        const locks = manager(t, world), name = fresh(), other = await opened(t, world.url(name))
        const begun = deferred(), end = deferred()
        const job = locks.withLock(name, async (lock) => {
            begun.resolve()
            await end.promise
            return lock.signal.aborted
        })
        await begun.promise
        const waiter = assert.rejects(locks.lock(name), CLOSED)
        const closing = watch(locks.close({ drain: 600_000 }))
        await waiter
        await assert.rejects(locks.withLock(fresh(), assert.fail), CLOSED)
        assert.equal(locks.close(), closing.promise)
        assert.deepEqual([ await other.tryLock(), locks.isHeld(name), closing.settled ], [ null, true, false ])
        end.resolve()
        assert.equal(await job, false)
        await closing.promise
        await other.withLock(() => {})
    })

    test("drain: a withdrawn waiter leaves the queue at once, and a set of names stays held", async (t) => {
        const locks = manager(t, world), name = fresh(), other = await opened(t, world.url(name))
        await other.acquire()
        const set = await locks.lock([ fresh(), fresh() ])
        const waiter = assert.rejects(locks.lock(name), CLOSED)
        await waiting(other, 1)
        const closing = locks.close({ drain: Infinity })
        await waiter
        await waiting(other, 0)
        assert.equal(set.signal.aborted, false)
        await set.release()
        await closing
    })

    test("drain: when the time is over, what is still held is closed", async (t) => {
        const locks = manager(t, world), mutex = await opened(t, world.url(fresh()))
        const held = [ await locks.lock(fresh()), await mutex.lock() ]
        await Promise.all([ locks.close({ drain: 1 }), mutex.close({ drain: 1 }) ])
        assert.deepEqual(held.map(({ signal }) => signal.reason.code), [ "ERR_CLOSED", "ERR_CLOSED" ])
    })

    test("drain: a mutex waits for release(), and can be opened again", async (t) => {
        const url = world.url(fresh()), mutex = await opened(t, url), other = await opened(t, url)
        await mutex.acquire()
        const waiter = assert.rejects(mutex.acquire(), CLOSED)
        const closing = watch(mutex.close({ drain: 600_000 }))
        await waiter
        await assert.rejects(mutex.acquire(), CLOSED)
        assert.deepEqual([ await other.tryAcquire(), mutex.isHeld(), closing.settled ], [ false, true, false ])
        await mutex.release()
        await closing.promise
        await mutex.open()
        await mutex.withLock(() => {})
        await mutex.close({ drain: Infinity })
    })
}
