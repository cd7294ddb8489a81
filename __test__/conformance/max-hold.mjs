// The option `maxHold`.
import { test } from "node:test"
import assert from "node:assert/strict"
import { once } from "node:events"
import { freshId, managerOf, two } from "../support/world.mjs"

const BRIEF = { maxHold: 5 }

const aborted = ({ signal }) => signal.aborted || once(signal, "abort")
const block = (milliseconds) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, milliseconds)

/** @param {import("../support/world.mjs").World} world */
export function maxHold (world) {
    // On a server, a slow machine may reach the limit before a grant or a release has arrived, and find that out in several ways.
    const isRemote = world.model === "rpm"
    const EXPIRED = { code: "ERR_LOCK_LOST", message: isRemote ? /maxHold/ : /held longer than maxHold \(5 ms\)/ }
    const inTime = (call, left = 20) => call().catch((error) =>
        isRemote && error.code === "ERR_LOCK_LOST" && left > 0 ? inTime(call, left - 1) : Promise.reject(error))

    const bound = (locks, name) => Object.fromEntries([ "lock", "tryLock", "withLock" ].map((method) => [ method, locks[method].bind(locks, name) ]))

    async function throughManagers (t, view, name) {
        const managers = [ managerOf(t, world), managerOf(t, world) ]
        await Promise.all(managers.map((locks) => locks.open()))
        return managers.map((locks) => view(locks, name))
    }

    /** Each makes two users of one fresh lock. */
    const kinds = {
        "a mutex": (t) => two(t, world),
        "a name": (t) => throughManagers(t, bound, freshId()),
        "several names": (t) => throughManagers(t, bound, [ freshId(), freshId() ])
    }
    if (world.semaphores !== false)
        kinds["a semaphore"] = (t) => throughManagers(t, (locks, name) => locks.semaphore(name, { permits: 1 }), freshId())

    for (const [ kind, users ] of Object.entries(kinds)) {
        test(`maxHold of ${kind} aborts the signal before the successor runs, and a late release frees nothing`, async (t) => {
            const [ holder, successor ] = await users(t)
            for (const method of [ "tryLock", "lock" ]) {
                const lock = await inTime(async () => await holder[method](BRIEF) ?? holder.lock(BRIEF)), { signal } = lock
                await successor.withLock(async () => {
                    assert.throws(() => signal.throwIfAborted(), EXPIRED)
                    await assert.rejects(lock.release(), EXPIRED)
                    assert.equal(await holder.tryLock(), null)
                })
            }
        })

        test(`maxHold of ${kind} makes withLock() reject`, async (t) => {
            const [ holder, successor ] = await users(t)
            await assert.rejects(holder.withLock(BRIEF, aborted), EXPIRED)
            await assert.rejects(holder.withLock({ ...BRIEF, rejectOnLoss: true }, () => new Promise(() => {})), EXPIRED)
            assert.equal(await successor.withLock(() => "free"), "free")
        })

        test(`maxHold of ${kind} must be a time that a timer can wait`, async (t) => {
            const [ user ] = await users(t)
            for (const method of [ "lock", "tryLock", "withLock" ]) {
                for (const options of [ { maxHold: "5" }, { maxHold: null }, { maxHold: 5n }, 5000 ])
                    await assert.rejects(user[method](options, () => {}), { code: "ERR_INVALID_ARG_TYPE", message: /maxHold/ })
                for (const bad of [ 0, 0.5, -1, NaN, 2 ** 31 ])
                    await assert.rejects(user[method]({ maxHold: bad }, () => {}), { code: "ERR_OUT_OF_RANGE", message: /maxHold/ })
            }
            for (const good of [ Infinity, 2 ** 31 - 1, undefined ])
                assert.equal(await user.withLock({ maxHold: good }, () => "ran"), "ran")
        })
    }

    test("maxHold does not count the wait for any of several names", async (t) => {
        const locks = managerOf(t, world), names = [ freshId(), freshId() ]
        // Longer than the shortest limit that the addon enforces.
        const maxHold = isRemote ? 400 : 40
        for (const name of names)
            await inTime(async () => {
                await locks.lock(name, { maxHold })
                await locks.withLock(names, BRIEF, ({ signal }) => signal.throwIfAborted())
            })
    })

    if (isRemote)
        test("maxHold does not count the time for which a grant waits for the event loop", async (t) => {
            const locks = managerOf(t, world), name = freshId()
            // The first grant is over when the loop turns. The second would be over before its function is.
            for (const [ maxHold, before, during ] of [[ 300, 600, 0 ], [ 1200, 700, 700 ]])
                await inTime(async () => {
                    const blocker = await locks.lock(name), call = locks.withLock(name, { maxHold }, () => block(during))
                    const released = blocker.release()
                    block(before)
                    await Promise.all([ released, call ])
                })
        })

    test("maxHold ends only its own hold, and emits one loss", async (t) => {
        const locks = managerOf(t, world), name = freshId(), lost = []
        locks.on("lost", (error, hold) => lost.push([ error.code, hold.name ]))
        await inTime(() => {
            lost.length = 0
            return locks.withLock(name, BRIEF, () => {})
        })
        await locks.withLock(name, { shared: true }, async (reader) => {
            await assert.rejects(locks.withLock(name, { ...BRIEF, shared: true }, aborted), EXPIRED)
            assert.equal(await locks.tryLock(name), null)
            assert.equal(reader.signal.aborted, false)
        })
        assert.deepEqual(lost, [ [ "ERR_LOCK_LOST", name ] ])
    })

    test("a listener of the signal may close the mutex, or ask again, when maxHold ends", async (t) => {
        const [ holder, successor ] = await two(t, world)
        for (const react of [ () => holder.acquire().then(() => holder.release()), () => holder.close() ]) {
            let reaction
            await assert.rejects(holder.withLock(BRIEF, (lock) => {
                lock.signal.addEventListener("abort", () => { reaction = react() })
                return aborted(lock)
            }), EXPIRED)
            await reaction
            assert.equal(await successor.withLock(() => "free"), "free")
        }
    })

    test("shutdown() waits for a forgotten hold only until its maxHold", async (t) => {
        const locks = managerOf(t, world), name = freshId()
        const lock = await inTime(() => locks.lock(name, BRIEF))
        await locks.shutdown()
        await assert.rejects(lock.release(), EXPIRED)
        assert.equal(await managerOf(t, world).withLock(name, () => "free"), "free")
    })
}
