// The calls that need only the holders of a lock do not list its waiters.
import assert from "node:assert/strict"
import { test } from "node:test"
import snapshot from "../../lib/addon/snapshot.js"
import { fresh, manager, referenceOnly } from "../support/manager/world.mjs"
import { waitFor } from "../support/waiting.mjs"

/** The number of the waiters, and the most characters that an answer may have. A listing of the waiters would have more. */
const WAITERS = 30, LONGEST = 600

export function longQueues (world) {
    /** Queues the waiters behind the present holder, and checks that `ask()` reads only short answers of the addon. */
    async function assertShort (t, locks, name, ask, shared = false) {
        const leaving = new AbortController()
        const waiters = Promise.allSettled(Array.from({ length: WAITERS }, () => locks.lock(name, { shared, signal: leaving.signal })))
        await waitFor(async () => (await locks.query()).pending.filter((waiter) => waiter.name === name).length === WAITERS, { what: "all waiters" })
        const { mock } = t.mock.method(snapshot, "parse")
        await ask()
        const lengths = mock.calls.map(({ arguments: [ text ] }) => text.length)
        mock.restore()
        leaving.abort()
        await waiters
        assert.ok(lengths.length > 0 && lengths.every((length) => length < LONGEST), `characters: ${lengths}`)
    }

    test("isLocked() and leader() list no waiters", async (t) => {
        const locks = manager(t, world), name = fresh(), lock = await locks.lock(name)
        await assertShort(t, locks, name, async () => {
            assert.equal(await locks.isLocked(name), true)
            assert.equal((await locks.leader(name)).token, lock.token)
        })
        await lock.release()
        assert.deepEqual([ await locks.isLocked(name), await locks.leader(name) ], [ false, null ])
    })

    test("isLocked() lists no readers that wait, although a server has them in its queue", async (t) => {
        const locks = manager(t, world), name = fresh(), lock = await manager(t, world, { label: "writer" }).lock(name)
        await assertShort(t, locks, name, async () => assert.equal(await locks.isLocked(name), true), true)
        await lock.release()
    })

    referenceOnly(world)("lastRun() of a running job lists no waiters", async (t) => {
        const locks = manager(t, world), name = fresh()
        const ask = async () => assert.equal((await locks.lastRun(name)).state, "running")
        await locks.once(name, { every: 60_000, record: true }, () => assertShort(t, locks, name, ask))
    })
}
