// withLock() with { reentrant: true }.
import assert from "node:assert/strict"
import { it } from "node:test"
import { setImmediate as turn } from "node:timers/promises"
import { aborted, deferred, fresh, manager } from "../support/manager/world.mjs"

const never = () => assert.fail("the function ran")

export function reentrancy (world) {
    const setUp = (t) => ({ locks: manager(t, world, { reentrant: true }), x: fresh(), y: fresh() })

    it("a nested call has the token and signal of the outer one, and cannot release its lock", async (t) => {
        const { locks, x } = setUp(t)
        const result = await locks.withLock(x, (outer) => locks.withLock(x, () => locks.withLock(x, async (inner) => {
            assert.deepEqual([ inner.id, inner.name, inner.mode, inner.token ], [ outer.id, x, "exclusive", outer.token ])
            assert.equal(inner.signal, outer.signal)
            await inner.release()
            return locks.isHeld(x)
        })))
        assert.deepEqual([ result, locks.isHeld(x) ], [ true, false ])
    })

    it("siblings take turns: 20 increments under Promise.all give 20", async (t) => {
        const { locks, x } = setUp(t)
        let count = 0
        const increment = () => locks.withLock(x, async () => {
            const read = count
            await turn()
            return count = read + 1
        })
        const counts = await locks.withLock(x, () => Promise.all(Array.from({ length: 20 }, increment)))
        assert.deepEqual(counts, Array.from({ length: 20 }, (_, index) => index + 1))
    })

    it("a child that is not awaited holds the lock, also if its parent throws, and a later timer asks anew", async (t) => {
        const { locks, x } = setUp(t), later = deferred(), seen = []
        let first, timer
        await assert.rejects(locks.withLock(x, ({ token }) => {
            first = token
            locks.withLock(x, () => turn().then(() => seen.push(locks.isHeld(x))))
            timer = later.promise.then(() => locks.withLock(x, (lock) => [ locks.isHeld(x), lock.token > first ]))
            throw new Error("parent")
        }), /parent/)
        assert.deepEqual(seen, [ true ])
        later.resolve()
        assert.deepEqual(await timer, [ true, true ])
    })

    it("a loss rejects the running child, a waiting one and a later one", async (t) => {
        const { locks, x } = setUp(t)
        let outcomes
        await assert.rejects(locks.withLock(x, async (lock) => {
            const stuck = deferred(), begun = deferred()
            const running = locks.withLock(x, () => begun.resolve() ?? stuck.promise), waiting = Promise.allSettled([ locks.withLock(x, never) ])
            await begun.promise
            await lock.extend(1).catch(() => {})
            await aborted(lock.signal)
            outcomes = await waiting
            stuck.resolve()
            outcomes.push(...await Promise.allSettled([ running ]), ...await Promise.allSettled([ locks.withLock(x, never) ]))
        }), { code: "ERR_LOCK_LOST" })
        assert.deepEqual(outcomes.map(({ reason }) => reason.code), Array(3).fill("ERR_LOCK_LOST"))
    })

    it("a child that is not awaited runs beside its parent's own code", async (t) => {
        const { locks, x } = setUp(t), read = deferred(), written = deferred()
        let count = 0
        await locks.withLock(x, async () => {
            locks.withLock(x, async () => {
                const seen = count
                read.resolve()
                await written.promise
                count = seen + 1
            })
            await read.promise
            count++
            written.resolve()
        })
        assert.equal(count, 1)
    })

    it("siblings that nest x, y and y, x wait for each other until a timeout", async (t) => {
        const { locks, x, y } = setUp(t), hasY = deferred()
        const outcomes = await locks.withLock(x, () => Promise.allSettled([
            locks.withLock(x, () => hasY.promise.then(() => locks.withLock(y, () => "got y"))),
            locks.withLock(y, () => hasY.resolve() ?? locks.withLock(x, { timeout: 20 }, never))
        ]))
        assert.deepEqual(outcomes.map(({ value, reason }) => value ?? reason.code), [ "got y", "ERR_TIMEOUT" ])
    })

    it("a signal ends the wait for a sibling, and the next one gets its turn", async (t) => {
        const { locks, x } = setUp(t), first = deferred(), stop = new AbortController()
        await locks.withLock(x, async () => {
            const calls = [ locks.withLock(x, () => first.promise), locks.withLock(x, { signal: stop.signal }, never), locks.withLock(x, () => 3) ]
            stop.abort(new Error("stop"))
            await assert.rejects(calls[1], /stop/)
            first.resolve(1)
            assert.deepEqual([ await calls[0], await calls[2] ], [ 1, 3 ])
            await assert.rejects(locks.withLock(x, { signal: stop.signal }, never), /stop/)
        })
    })

    it("shared siblings run together, and exclusive inside shared rejects", async (t) => {
        const { locks, x } = setUp(t), shared = { shared: true }
        for (const options of [ {}, shared ])
            await locks.withLock(x, options, async () => {
                const both = deferred()
                await Promise.all([ locks.withLock(x, shared, () => both.promise), locks.withLock(x, shared, both.resolve) ])
            })
        await assert.rejects(locks.withLock(x, shared, () => locks.withLock(x, never)), { code: "ERR_DEADLOCK", message: /shared/ })
    })

    it("an exclusive sibling and a shared one take turns, in either order", async (t) => {
        const { locks, x } = setUp(t), steps = []
        const section = (mode) => locks.withLock(x, { shared: mode === "shared" }, async () => {
            steps.push(`${mode} enters`)
            await turn()
            steps.push(`${mode} leaves`)
        })
        await locks.withLock(x, () => Promise.all([ "shared", "exclusive", "shared" ].map(section)))
        assert.deepEqual(steps, [ "shared enters", "shared leaves", "exclusive enters", "exclusive leaves", "shared enters", "shared leaves" ])
    })

    it("names and sets nest in each other, unless a set is held in part", async (t) => {
        const { locks, x, y } = setUp(t)
        await locks.withLock([ x, y ], async ({ tokens }) => {
            const nested = locks.withLock(x, () => turn().then(() => locks.withLock(y, ({ token }) => token)))
            assert.deepEqual(await Promise.all([ nested, locks.withLock([ y, x ], (set) => set.tokens) ]), [ tokens.get(y), tokens ])
        })
        await locks.withLock(x, (one) => locks.withLock(y, (other) => locks.withLock([ x, y ], ({ tokens }) => {
            assert.deepEqual([ ...tokens.values() ], [ one.token, other.token ])
        })))
        await assert.rejects(locks.withLock(x, () => locks.withLock([ y, x ], never)), { code: "ERR_DEADLOCK", message: new RegExp(x) })
    })

    it("a child that outlasts its parent's function may nest another name of the parent's set", async (t) => {
        const { locks, x, y } = setUp(t)
        let child
        await locks.withLock([ x, y ], () => { child = locks.withLock(x, () => turn().then(() => locks.withLock(y, () => locks.isHeld(y)))) })
        assert.equal(await child, true)
    })

    it("after an early release, waiting and later calls take the lock anew", async (t) => {
        const { locks, x } = setUp(t), first = deferred(), isHeld = () => locks.isHeld(x)
        await locks.withLock(x, async (lock) => {
            const calls = [ locks.withLock(x, () => first.promise), locks.withLock(x, isHeld) ]
            await turn()
            await lock.release()
            first.resolve(true)
            assert.deepEqual([ ...await Promise.all(calls), await locks.withLock(x, isHeld) ], [ true, true, true ])
        })
    })

    it("another flow, another manager and tryLock() find the lock held", async (t) => {
        const { locks, x } = setUp(t), other = manager(t, world, { reentrant: true }), held = deferred()
        const outside = held.promise.then(() => locks.withLock(x, { timeout: 20 }, never))
        await other.open()
        await locks.withLock(x, async () => {
            held.resolve()
            await assert.rejects(outside, { code: "ERR_TIMEOUT" })
            await assert.rejects(other.withLock(x, { timeout: 20 }, never), { code: "ERR_TIMEOUT" })
            assert.equal(await locks.tryLock(x), null)
        })
    })
}
