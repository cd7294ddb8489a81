// What a semaphore checks, and what it takes from its manager. conformance/permits.mjs has the rest.
import { test } from "node:test"
import assert from "node:assert/strict"
import { fresh, manager, watch } from "../support/manager/world.mjs"

const world = { url: () => "spm:" }

test("permits and weight must be integers in range", async (t) => {
    const locks = manager(t, world), semaphore = locks.semaphore(fresh(), { permits: 3 })
    for (const permits of [ undefined, null, 0, -1, 1.5, 1001, NaN, Infinity, "3", 3n ])
        assert.throws(() => locks.semaphore("a", { permits }), { code: "ERR_OUT_OF_RANGE", message: /"options.permits" .* 1 to 1000/ })
    for (const weight of [ null, 0, 4, 1.5, NaN, "1" ])
        for (const method of [ "lock", "tryLock", "withLock" ])
            await assert.rejects(semaphore[method]({ weight }, assert.fail), { code: "ERR_OUT_OF_RANGE", message: /"options.weight" .* 1 to 3/ })
    assert.throws(() => locks.semaphore("a", 3), { code: "ERR_INVALID_ARG_TYPE" })
    assert.throws(() => locks.semaphore([ "a" ], { permits: 3 }), { code: "ERR_INVALID_ARG_TYPE" })
    await assert.rejects(semaphore.lock({ steal: true }), { code: "ERR_INVALID_ARG_VALUE" })
    await assert.rejects(semaphore.withLock({}), { code: "ERR_INVALID_ARG_TYPE" })
})

test("a semaphore is free beside the lock with its name, and close() ends its holds", async (t) => {
    const locks = manager(t, world), name = fresh()
    await locks.lock(name)
    const hold = await locks.semaphore(name, { permits: 1 }).tryLock()
    assert.notEqual(hold, null)
    await locks.close()
    assert.equal(hold.signal.reason?.code, "ERR_CLOSED")
})

test("events, maxPending and drain are the manager's", async (t) => {
    const locks = manager(t, world, { maxPending: 1 }), semaphore = locks.semaphore(fresh(), { permits: 1 }), released = []
    const hold = await semaphore.lock()
    locks.on("release", ({ name }) => released.push(name))
    const pending = semaphore.lock()
    await assert.rejects(semaphore.lock(), { code: "ERR_QUEUE_FULL" })
    const closing = watch(locks.close({ drain: 600_000 }))
    await assert.rejects(pending, { code: "ERR_CLOSED" })
    assert.deepEqual([ hold.signal.aborted, closing.settled ], [ false, false ])
    await hold.release()
    await closing.promise
    assert.deepEqual(released, [ semaphore.name ])
    await assert.rejects(semaphore.query(), { code: "ERR_CLOSED" })
})
