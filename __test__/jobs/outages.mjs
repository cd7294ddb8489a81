// once() across a network that fails.
import { describe, test } from "node:test"
import assert from "node:assert/strict"
import { MutexError } from "../../index.mjs"
import { RpmModel } from "../../lib/models/server/rpm.js"
import { LockManager, deferred, fresh } from "../support/manager/world.mjs"
import { waitFor } from "../support/waiting.mjs"
import { holdWaits } from "./patience.mjs"
import { cutOff, relayed } from "./world.mjs"

/** Replaces the next write of a job's mark by `fault`, which gets that write, and one that stands for another process's. */
function atWrite (t, fault) {
    const { mock } = t.mock.method(RpmModel.prototype, "claimMark", function (id, period, receipts) {
        mock.restore()
        return fault(() => this.claimMark(id, period, receipts), () => this.raiseMark(id, period))
    })
}

/** A manager that notes in `completed` whether the function of each job has returned. */
function observed (url, completed) {
    const locks = new LockManager(url), once = locks.once.bind(locks)
    locks.once = (name, options, fn) => {
        completed.set(name, completed.get(name) ?? false)
        return once(name, options, async (lock) => {
            const value = await fn(lock)
            completed.set(name, true)
            return value
        })
    }
    return locks
}

/** A job whose function has returned reads "succeeded", and any other has no record. */
async function compareRecords (locks, completed) {
    for (const [ name, isComplete ] of completed) {
        const expected = isComplete ? "succeeded" : undefined
        await waitFor(async () => (await locks.lastRun(name))?.state === expected, { timeout: 180_000, what: `the record of ${name} to be ${expected}` })
    }
}

export function outages (world) {
    outagesWith(world, { at: new Date(1000) })
    describe("with record", () => outagesWith(world, { at: new Date(1000), record: true }))
}

function outagesWith (world, PERIOD) {
    /** The manager closes before its relay does. */
    const relayedTest = (title, body) => test(title, async (t) => {
        const { proxy, url } = await relayed(t, world), completed = new Map(), locks = observed(url(""), completed), other = observed(world.url(""), completed)
        await body(locks, proxy, t, other).then(() => PERIOD.record && compareRecords(other, completed))
            .finally(() => Promise.all([ locks.close(), other.close() ]))
    })
    /** An outage lasts until an impatient call has failed. */
    const timesOut = (locks, name = fresh()) => assert.rejects(locks.once(name, { ...PERIOD, timeout: 100 }, assert.fail), { code: "ERR_TIMEOUT" })

    relayedTest("a job outlasts an outage at its tick, before and after the manager has connected", async (locks, proxy) => {
        for (const name of [ fresh(), fresh() ]) {
            let call
            await cutOff(proxy, () => {
                call = locks.once(name, PERIOD, () => 1)
                return timesOut(locks)
            })
            assert.deepEqual(await call, { ran: true, value: 1 })
        }
    })

    relayedTest("a job does not start if its write finds the period marked", async (locks, proxy, t) => {
        atWrite(t, (write, foreignWrite) => foreignWrite().then(write))
        assert.deepEqual(await locks.once(fresh(), PERIOD, assert.fail), { ran: false, reason: "done" })
    })

    relayedTest("a job starts if the store shows that the write whose reply was lost has marked the period", async (locks, proxy, t) => {
        atWrite(t, async (write) => {
            await write()
            throw new MutexError("ERR_CONNECT", "the reply was lost")
        })
        assert.deepEqual(await locks.once(fresh(), PERIOD, () => 1), { ran: true, value: 1 })
    })

    relayedTest("a job runs although a cut takes one of the replies to the write of its mark", async (locks, proxy, t) => {
        // Each round cuts at a later reply, until the write needs no more. The start is recorded before that write, also on a slow machine.
        holdWaits(t)
        for (let round = 1, left = 0; left <= 0; round++) {
            left = round
            atWrite(t, (write) => {
                proxy.translate(() => void (--left === 0 && proxy.reset()))
                return write().finally(() => proxy.translate(undefined))
            })
            assert.deepEqual(await locks.once(fresh(), PERIOD, () => round), { ran: true, value: round })
        }
    })

    relayedTest("a job runs once although the connections are cut unseen as its mark is written", async (locks, proxy, t, other) => {
        const name = fresh()
        let runs = 0
        const call = (manager) => manager.once(name, PERIOD, () => ++runs)
        // No reply may be swallowed: the start is recorded before the cut, and only the stores with leases make requests in the background.
        holdWaits(t)
        atWrite(t, async () => {
            if (world.cutEndsHolds)
                proxy.cutUnseen()
            else
                proxy.resetAtNextUse()
            // Where the cut has freed the lock, another process gets it. The call does not use the lock's connection meanwhile.
            await waitFor(async () => (await call(other)).ran || !world.cutEndsHolds)
            throw new MutexError("ERR_CONNECT", "the connection was cut")
        })
        const outcome = await call(locks).then(({ ran }) => ran, ({ code }) => code)
        assert.equal(runs, 1)
        assert.ok(world.cutEndsHolds ? outcome === "ERR_LOCK_LOST" : outcome === true, String(outcome))
    })

    relayedTest("an outage at the end of a job with retry does not repeat the job", async (locks, proxy) => {
        const name = fresh(), begun = deferred(), end = deferred()
        const outcome = locks.once(name, { ...PERIOD, retry: true }, () => {
            begun.resolve()
            return end.promise
        }).then(({ ran }) => ran, ({ code }) => code)
        await begun.promise
        await cutOff(proxy, () => {
            end.resolve()
            return timesOut(locks)
        })
        assert.equal(await outcome, world.cutEndsHolds ? "ERR_LOCK_LOST" : true)
        assert.equal((await locks.once(name, PERIOD, assert.fail)).reason, "done")
    })

    relayedTest("the timeout and the signal end the wait for a silent server, and keep the period", async (locks, proxy) => {
        const name = fresh(), controller = new AbortController()
        await locks.open()
        proxy.freeze()
        const call = locks.once(name, { ...PERIOD, signal: controller.signal }, assert.fail)
        await timesOut(locks, name)
        controller.abort()
        await assert.rejects(call, { name: "AbortError" })
        await proxy.pass()
        assert.equal((await locks.once(name, PERIOD, () => {})).ran, true)
    })
}
