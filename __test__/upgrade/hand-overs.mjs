// Two releases of the record engine pass one lock between them. Each scene runs twice, with the releases swapped.
// `url(params)` names the same lock at each call.
import assert from "node:assert/strict"
import { waiting } from "../support/world.mjs"
import { waitFor } from "../support/children.mjs"
import { mutexes } from "./releases.mjs"

const SHARED = { shared: true }
const SHORT_LEASE = { ttl: 10 }

const pids = (entries) => entries.map(({ pid }) => pid)

/** Fails unless `observer` sees these holders, and these waiters in this order. */
async function assertState (observer, holders, waiters) {
    const { held, pending } = await observer.query()
    assert.deepEqual({ held: pids(held).sort(), pending: pids(pending) }, { held: pids(holders).sort(), pending: pids(waiters) })
}

/** Makes each call once the previous one waits. Resolves to the promises of the calls. */
async function enqueue (observer, ...calls) {
    const results = []
    for (const call of calls) {
        const result = call()
        // The call of a killed process rejects.
        result.catch(() => {})
        results.push(result)
        await waiting(observer, results.length)
    }
    return results
}

export const HAND_OVERS = {
    async "a release lets in the readers of both releases together, and then each writer alone" (t, url, one, other) {
        const [ holder, near, far, writer, last ] = await mutexes(t, url(), one, one, other, other, one)
        const first = await holder.lock()
        const grants = await enqueue(holder, () => near.lock(SHARED), () => far.lock(SHARED), writer.lock, last.lock)
        await holder.release()
        const readers = await Promise.all(grants.slice(0, 2))
        assert.equal(new Set(readers).size, 2)
        for (const observer of [ holder, writer ]) {
            await assertState(observer, [ near, far ], [ writer, last ])
            assert.deepEqual((await observer.query()).held.map(({ token }) => token).sort(), readers.sort())
        }
        await near.release()
        await assertState(holder, [ far ], [ writer, last ])
        await far.release()
        const written = await grants[2]
        assert.ok(readers.every((token) => first < token && token < written))
        await assertState(holder, [ writer ], [ last ])
        await writer.release()
        assert.ok(await grants[3] > written)
        await last.release()
        assert.equal(await writer.isFree(), true)
    },

    async "processes that ask again as they release take turns" (t, url, one, other) {
        let [ holder, waiter ] = await mutexes(t, url(), one, other)
        let token = await holder.lock(), [ granted ] = await enqueue(holder, waiter.lock)
        for (let turn = 0; turn < 6; turn++) {
            const again = holder.relock(), next = await Promise.race([ granted, again.then(() => assert.fail("the holder overtook the waiter")) ])
            assert.ok(next > token)
            await waiting(waiter, 1)
            await assertState(waiter, [ waiter ], [ holder ]);
            [ holder, waiter, token, granted ] = [ waiter, holder, next, again ]
        }
        await holder.release()
        assert.ok(await granted > token)
    },

    async "a waiter that is stopped during the hand-over keeps its turn" (t, url, one, other) {
        const [ holder, stopped, last ] = await mutexes(t, url(), one, other, one)
        const first = await holder.lock()
        const [ second, third ] = await enqueue(holder, stopped.lock, last.lock)
        await stopped.pause()
        await holder.release()
        assert.equal(await holder.isFree(SHARED), false)
        stopped.resume()
        assert.ok(await second > first)
        await assertState(holder, [ stopped ], [ last ])
        await stopped.release()
        assert.ok(await third > await second)
    },

    async "a writer that gives up lets in the reader behind it" (t, url, one, other) {
        const [ holder, writer, reader ] = await mutexes(t, url(), one, other, one)
        const first = await holder.lock(SHARED)
        const [ outcome, second ] = await enqueue(holder, writer.wait, () => reader.lock(SHARED))
        await writer.giveUp()
        assert.equal(await outcome, "AbortError")
        assert.ok(await second > first)
        await assertState(writer, [ holder, reader ], [])
    },

    async "a steal ends the hold and leaves the queue in place" (t, url, one, other) {
        const [ victim, thief, waiter ] = await mutexes(t, url(), one, other, one)
        const first = await victim.lock()
        const [ third ] = await enqueue(victim, waiter.lock)
        const second = await thief.lock({ steal: true })
        assert.ok(second > first)
        assert.equal(await victim.tryRelease(), "ERR_LOCK_LOST")
        await assertState(victim, [ thief ], [ waiter ])
        await thief.release()
        assert.ok(await third > second)
    },

    async "a stopped holder expires while the others renew, and then a holder and a waiter that crash" (t, url, one, other) {
        const [ holder, stopped, heir, waiter, last ] = await mutexes(t, url(SHORT_LEASE), one, one, other, one, other)
        await holder.lock(SHARED)
        const first = await stopped.lock(SHARED)
        const [ second, , third ] = await enqueue(heir, heir.lock, waiter.lock, last.lock)
        await stopped.pause()
        await waitFor(async () => !pids((await heir.query()).held).includes(stopped.pid), { timeout: 50_000, every: 200, what: "the stopped holder to expire" })
        stopped.resume()
        assert.equal(await stopped.tryRelease(), "ERR_LOCK_LOST")
        await assertState(heir, [ holder ], [ heir, waiter, last ])
        // A lease has passed, so both leave a heartbeat that the other release must read and seal.
        await Promise.all([ holder.kill(), waiter.kill() ])
        assert.ok(await second > first)
        await heir.release()
        assert.ok(await third > await second)
        // The dead waiter may have been passed over before its lease has ended.
        await waitFor(async () => (await heir.query()).pending.length === 0, { timeout: 50_000, every: 200, what: "the dead waiter to expire" })
        await assertState(heir, [ last ], [])
    }
}
