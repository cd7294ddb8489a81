// Requests for permits on etcd and Consul queue and enter together.
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { LockManager } from "../../index.mjs"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { consul, etcd } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { fewest } from "../support/fewest.mjs"

watchLeaks({ grace: 120_000 })

const BURST = 100
/** Milliseconds that each message takes while round trips are counted. */
const DELAY = 30
const PATIENT = { timeout: 120_000 }
let clients = 0

const many = (length, call) => Promise.all(Array.from({ length }, call))
const releaseAll = (holds) => Promise.all(holds.map((hold) => hold.release()))
const tokensOf = (holds) => holds.map(({ token }) => token)
const ascending = (tokens) => [ ...new Set(tokens) ].sort((a, b) => Number(a - b))
const waiting = (semaphore, count) => waitFor(async () => (await semaphore.query()).pending.length === count, PATIENT)

/** The semaphore of test `t`, with a session of its own, behind a relay. */
async function client (t, server, permits) {
    const proxy = await startProxy(server)
    const locks = new LockManager(server.url("", { connect_timeout: 60 + clients++, ttl: 300 }, proxy.port))
    atEnd(t, async () => {
        await proxy.pass()
        await locks.close()
        await proxy.close()
    })
    await locks.withLock("session", () => {})
    return [ locks.semaphore(t.name, { permits }), proxy ]
}

async function assertFewer (t, limit, round) {
    const count = await fewest(limit, round)
    t.diagnostic(`trips: ${count}`)
    assert.ok(count < limit, `${count} round trips`)
}

for (const [ store, server ] of Object.entries({ etcd: await etcd(after), consul: await consul(after) })) {
    // Consul draws eight tokens per round trip.
    for (const [ call, token, limit ] of [ [ "lock", true, 60 ], [ "lock", false, 20 ], [ "tryLock", false, 20 ] ])
        test(`${store}: a burst of ${call}() shares its round trips, token: ${token}`, async (t) => {
            const [ semaphore, proxy ] = await client(t, server, BURST)
            proxy.delay(DELAY)
            await assertFewer(t, limit, async () => {
                let holds
                const count = await proxy.roundTrips(async () => { holds = await many(BURST, () => semaphore[call]({ token })) })
                await releaseAll(holds)
                return count
            })
        })

    // A hand-over to the first waiter fails the others' transaction. With short holds that repeats, and they hold one at a time.
    if (store === "consul")
        test(`${store}: the last holder does not split waiters that fit together`, async (t) => {
            const [ semaphore, proxy ] = await client(t, server, 10), [ other ] = await client(t, server, 10)
            const holds = [ await other.lock({ weight: 5 }), await other.lock({ weight: 5 }) ], calls = many(10, () => semaphore.lock())
            await waiting(other, 10)
            proxy.freeze()
            for (const hold of holds)
                await hold.release()
            const { held, pending } = await other.query()
            await proxy.pass()
            await releaseAll(await calls)
            assert.deepEqual([ held.length, pending.length ], [ 0, 10 ])
        })

    test(`${store}: waiters that fit enter together`, async (t) => {
        const [ semaphore, proxy ] = await client(t, server, BURST), [ other ] = await client(t, server, BURST)
        proxy.delay(DELAY)
        await assertFewer(t, 50, async () => {
            const all = await other.lock({ weight: BURST }), calls = many(BURST, () => semaphore.lock({ token: false }))
            await waiting(other, BURST)
            const count = await proxy.roundTrips(() => Promise.all([ all.release(), calls ]))
            await releaseAll(await calls)
            return count
        })
    })

    test(`${store}: tokens follow the calls, and query() shows them`, async (t) => {
        const [ semaphore ] = await client(t, server, 150), [ other ] = await client(t, server, 150)
        const direct = await many(150, () => semaphore.lock()), heavy = other.lock({ weight: 150 })
        assert.deepEqual(ascending(tokensOf((await other.query()).held)), tokensOf(direct))
        await waiting(semaphore, 1)
        await releaseAll(direct)
        const queued = many(150, () => semaphore.lock())
        await waiting(other, 150)
        await (await heavy).release()
        const tokens = tokensOf([ ...direct, await heavy, ...await queued ])
        assert.deepEqual(tokens, ascending(tokens))
    })

    test(`${store}: 1,000 permits fill, and no more`, async (t) => {
        const [ semaphore ] = await client(t, server, 1000), [ other ] = await client(t, server, 1000)
        const holds = await many(1000, (_, at) => (at % 2 ? semaphore : other).lock({ token: false }))
        assert.equal(await other.tryLock(), null)
        await releaseAll(holds)
        assert.deepEqual((await other.query()).held, [])
    })

    test(`${store}: tries that race all succeed if they fit`, async (t) => {
        const all = await many(4, () => client(t, server, 40))
        const holds = await many(40, (_, at) => all[at % 4][0].tryLock())
        assert.equal(holds.indexOf(null), -1)
        assert.equal(new Set(tokensOf(holds)).size, 40)
    })

    test(`${store}: a try gets the permits that a slow waiter does not need`, async (t) => {
        const [ slow, proxy ] = await client(t, server, 5), [ other ] = await client(t, server, 5)
        await other.lock()
        const leaving = await other.lock({ weight: 4 }), waiter = slow.lock({ weight: 2 })
        await waiting(other, 1)
        proxy.freeze()
        await leaving.release()
        assert.equal(await other.tryLock({ weight: 3 }), null)
        assert.notEqual(await other.tryLock({ weight: 2 }), null)
        assert.equal(await other.tryLock(), null)
        await proxy.pass()
        await waiter
    })

    test(`${store}: a burst survives a lost reply, and its aborted calls leave nothing`, async (t) => {
        const [ semaphore, proxy ] = await client(t, server, 20), [ other ] = await client(t, server, 20)
        const controller = new AbortController()
        await semaphore.withLock(() => {})
        proxy.dropReplies()
        const aborted = many(5, () => assert.rejects(semaphore.lock({ signal: controller.signal }), { name: "AbortError" }))
        const calls = many(15, () => semaphore.lock())
        await waitFor(() => proxy.bytes.lost > 0, PATIENT)
        controller.abort()
        await proxy.pass()
        await aborted
        assert.equal(new Set(tokensOf(await calls)).size, 15)
        await other.lock({ weight: 5 })
    })
}
