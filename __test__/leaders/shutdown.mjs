// shutdown().
import { test } from "node:test"
import assert from "node:assert/strict"
import { aborted, deferred, fresh, manager } from "../support/manager/world.mjs"

const LONG = { timeout: 600_000 }, PERIOD = { at: new Date(1000) }, CLOSING = { ran: false, reason: "closing" }

export function shutdown (world) {
    test("shutdown: a job from before runs to its end with further locks, and a later one marks nothing", async (t) => {
        const locks = manager(t, world), other = manager(t, world), [ early, late ] = [ fresh(), fresh() ]
        const running = locks.once(early, { ...PERIOD, retry: true }, async () => {
            await locks.withLock(fresh(), () => {})
            return await locks.withLock([ fresh(), fresh() ], () => locks.once(late, PERIOD, assert.fail))
        })
        const ending = locks.shutdown(LONG)
        assert.equal(locks.close(), ending)
        assert.deepEqual(await running, { ran: true, value: CLOSING })
        await ending
        assert.deepEqual(await locks.once(late, PERIOD, assert.fail), CLOSING)
        assert.equal((await other.once(early, PERIOD, assert.fail)).reason, "done")
        assert.equal((await other.once(late, PERIOD, () => {})).ran, true)
    })

    for (const [ what, namesOf ] of [ [ "one name", (name) => name ], [ "several names", (name) => [ name, fresh() ] ] ])
        test(`shutdown: a waiter for ${what} is served, and later calls only until its release`, async (t) => {
            const locks = manager(t, world), name = fresh(), later = fresh(), blocker = await manager(t, world).lock(name)
            const waiter = locks.lock(namesOf(name)), ending = locks.shutdown(LONG)
            const lateHold = await locks.lock(later)
            await blocker.release()
            const held = await waiter
            await locks.withLock(fresh(), () => {})
            await Promise.all([ assert.rejects(locks.lock(later), { code: "ERR_CLOSED" }), held.release() ])
            assert.equal(locks.isHeld(later), true)
            await lateHold.release()
            await ending
        })

    test("shutdown: a term may lock while it ends, and no new term starts", async (t) => {
        const locks = manager(t, world), name = fresh(), begun = deferred()
        const leading = locks.lead(name, async ({ signal }) => {
            begun.resolve()
            await aborted(signal)
            return await locks.withLock(fresh(), () => locks.isHeld(name))
        })
        await begun.promise
        const calls = [ leading, locks.lead(name, assert.fail), locks.shutdown(), locks.lead(fresh(), assert.fail) ]
        assert.deepEqual(await Promise.all(calls), [ true, undefined, undefined, undefined ])
    })

    test("shutdown: the timeout ends a hold that lasts", async (t) => {
        const locks = manager(t, world), lock = await locks.lock(fresh())
        await locks.shutdown({ timeout: 10 })
        assert.equal(lock.signal.reason.code, "ERR_CLOSED")
    })
}
