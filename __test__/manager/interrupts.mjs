// interrupt(), the options `interrupt` and `interruptible`, and lock.stopping, on every store. interrupts.test.mjs has what no store can change.
import assert from "node:assert/strict"
import { it } from "node:test"
import { REAL_TIME } from "../../lib/host/clock.js"
import { aborted, deferred, fresh, manager } from "../support/manager/world.mjs"
import { waitFor } from "../support/waiting.mjs"

const NEWEST = { interrupt: true }, QUEUED = { interruptible: true }, INTERRUPTED = { code: "ERR_INTERRUPTED" }
const never = () => assert.fail("the function ran")

/** Resolves when a call of `locks` waits in the queue of the lock. */
export const queued = (locks, name) =>
    waitFor(async () => (await locks.query()).pending.some((each) => each.name === name), { what: "the waiter" })

export function interrupts (given) {
    const world = given.withTable ?? given
    const pair = (t, interruptInterval = 20) => [ manager(t, world, { interruptInterval }), manager(t, world, { interruptInterval }), fresh() ]

    it("the newest call stops the holder, which keeps its lock until it returns", async (t) => {
        const [ one, other, name ] = pair(t), steps = [], begun = deferred()
        one.on("lost", () => steps.push("lost"))
        const old = one.withLock(name, NEWEST, async (lock) => {
            begun.resolve()
            steps.push((await aborted(lock.stopping)).code)
            await queued(other, name)
            steps.push(lock.signal.aborted)
            return "half"
        })
        await begun.promise
        await other.withLock(name, NEWEST, ({ stopping }) => steps.push(stopping.aborted ? "stopped" : "whole"))
        assert.deepEqual([ await old, steps ], [ "half", [ "ERR_INTERRUPTED", false, "whole" ] ])
    })

    it("interrupt() stops the holder and the waiter, each time, and no later call", async (t) => {
        const [ one, other, name ] = pair(t), button = manager(t, world)
        for (let round = 0; round < 2; round++) {
            await using lock = await one.lock(name, QUEUED)
            const waiter = assert.rejects(other.withLock(name, QUEUED, never), INTERRUPTED)
            await queued(other, name)
            assert.equal(lock.stopping.aborted, false)
            await button.interrupt(name)
            assert.equal((await aborted(lock.stopping)).code, "ERR_INTERRUPTED")
            await waiter
        }
        assert.equal(await button.reservation(name), null)
    })

    it("a waiter that gets the lock before its next poll does not run, and a plain holder is not stopped", async (t) => {
        const [ one, other, name ] = pair(t, 60_000), lock = await one.lock(name)
        const waiter = assert.rejects(other.withLock(name, QUEUED, never), INTERRUPTED)
        await queued(other, name)
        await one.interrupt(name)
        assert.equal(lock.stopping.aborted, false)
        await lock.release()
        await waiter
        assert.equal(await one.withLock(name, QUEUED, () => "ran"), "ran")
    })

    it("of six calls at once, one goes on, and never two run", async (t) => {
        const [ one, other, name ] = pair(t), end = deferred()
        let running = 0, most = 0, open = 6
        const answer = async ({ stopping }) => {
            most = Math.max(most, ++running)
            await Promise.race([ aborted(stopping), end.promise ])
            running--
            return stopping.aborted ? "stopped" : "whole"
        }
        const calls = [ one, other, one, other, one, other ]
            .map((locks) => locks.withLock(name, NEWEST, answer).catch(({ code }) => code).finally(() => open--))
        await waitFor(() => open === 1 && running === 1, { what: "the end of five calls" })
        end.resolve()
        const outcomes = (await Promise.all(calls)).filter((outcome) => outcome !== "stopped" && outcome !== "ERR_INTERRUPTED")
        assert.deepEqual([ outcomes, most ], [ [ "whole" ], 1 ])
    })

    it("an interrupt works for a long name, and concerns no other name or prefix", async (t) => {
        const [ one, other, base ] = pair(t), name = `${base} é${"x".repeat(3000)}`, shop = manager(t, world, { prefix: "shop:" })
        await using lock = await one.lock(name, QUEUED)
        await using spared = await one.lock(base, QUEUED)
        await shop.interrupt(base)
        await (await other.tryReserve(`${base}%interrupt%`, 3_600_000)).release()
        await other.interrupt(name)
        await aborted(lock.stopping)
        // This call reads the record that the holder polls.
        await assert.rejects(one.lock(base, { ...QUEUED, timeout: 0 }), { code: "ERR_TIMEOUT" })
        assert.equal(spared.stopping.aborted, false)
    })

    it("by default, a holder polls every 200 ms, but MongoDB and Kubernetes only every second", async (t) => {
        const locks = manager(t, world), timers = t.mock.method(REAL_TIME, "setTimeout").mock
        const asked = locks.lock(fresh(), QUEUED), [ , pause ] = timers.calls[0].arguments
        await (await asked).release()
        assert.equal(pause, /^(rpm\+)?(mongodb|kubernetes)/.test(world.url("")) ? 1000 : 200)
    })

    it("stopping aborts at shutdown(), while the lock stays", async (t) => {
        const [ one, other, name ] = pair(t), lock = await one.lock(name), told = aborted(lock.stopping), ending = one.shutdown()
        assert.deepEqual([ (await told).code, lock.signal.aborted, await other.tryLock(name) ], [ "ERR_CLOSED", false, null ])
        await lock.release()
        await ending
    })
}
