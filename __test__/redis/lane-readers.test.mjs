// Shared locks on the express lane: what they cost, and what may happen to them there.
import assert from "node:assert/strict"
import { test } from "node:test"
import { onLane } from "./bursts.mjs"
import { LEDGER, VOLATILE, evictAll, members } from "./evicting.mjs"
import { ways } from "./lane.mjs"
import { NO_LANE, processOf } from "./topology.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { fresh } from "../support/manager/world.mjs"
import { startProxy } from "../support/proxy.mjs"
import { redis, redisCluster, redisSentinel } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"

watchLeaks()

const SHARED = { shared: true }
const mainKey = (name) => `${name}/lock.IPC-Mutex-rpm`
const waiters = (locks, count) => waitFor(async () => (await locks.query()).pending.length === count, { what: `${count} waiters` })

/** The result of `round(name)` with a new name, on a warm lane, at a server that has the scripts for readers. */
async function warmRound (locks, round) {
    const name = fresh()
    await locks.withLock(name, SHARED, () => {})
    return await onLane(locks, [ name ], () => {
        ways.length = 0
        return round(name)
    })
}

/** A shared lock that the lane has just been granted. */
async function lanedReader (locks, options) {
    let lock, name
    const taken = await warmRound(locks, async () => {
        await lock?.release()
        ways.length = 0
        lock = await locks.lock(name = fresh(), { ...SHARED, ...options })
        return [ ...ways ]
    })
    assert.deepEqual(taken, [ "lane" ])
    return { lock, name }
}

for (const [ title, start ] of Object.entries({ "one server": redis, "Sentinel": redisSentinel, "Cluster": redisCluster }))
    test(`${title}: a lone reader's calls go by the lane, and tokens grow`, async (t) => {
        const locks = processOf(t, await start(t))
        const { tokens, taken } = await warmRound(locks, async (name) => {
            const waited = await locks.withLock(name, SHARED, ({ token }) => token), tried = await locks.tryLock(name, SHARED)
            await tried.release()
            return { tokens: [ waited, tried.token ], taken: [ ...ways ] }
        })
        assert.deepEqual(taken, [ "lane", "lane", "lane", "lane" ])
        assert.ok(tokens[1] > tokens[0])
    })

for (const [ title, options ] of Object.entries({ "without a ledger": {}, "with a ledger": VOLATILE })) {
    test(`${title}, a reader makes two script calls, and beside another process one more at first`, async (t) => {
        const server = await redis(t, options), proxy = await startProxy(server, t)
        const locks = processOf(t, server, {}, proxy.port), other = processOf(t, server, NO_LANE)
        let sent = ""
        proxy.screen((bytes) => { sent += bytes })
        for (const isAlone of [ true, false ]) {
            const cost = await warmRound(locks, async () => {
                const name = fresh(), beside = isAlone ? undefined : await other.lock(name, SHARED)
                ways.length = 0
                await locks.withLock(name, SHARED, () => {})
                await locks.withLock(name, SHARED, () => {})
                const taken = [ ...ways ], scripts = sent.split(`\n${mainKey(name)}\r`).length - 1
                assert.equal(await server.admin.command("EXISTS", mainKey(name)), isAlone ? 0 : 1)
                await beside?.release()
                return { taken, scripts }
            })
            assert.deepEqual(cost, { taken: [ "lane", "lane", "lane", "lane" ], scripts: isAlone ? 4 : 5 })
        }
    })

    test(`${title}, the late release of a reader leaves a writer's hold alone`, async (t) => {
        const server = await redis(t, options), [ reader, writer, third ] = [ 1, 2, 3 ].map(() => processOf(t, server))
        const { name, taken, outcome } = await warmRound(writer, () => warmRound(reader, async () => {
            const name = fresh(), reading = await reader.lock(name, SHARED)
            // The main key expires before the readers' key does, and a writer on the lane does not look at the latter.
            await server.admin.command("DEL", mainKey(name), LEDGER)
            await writer.lock(name)
            const outcome = await reading.release().catch(({ code }) => code)
            return { name, taken: [ ...ways ], outcome }
        }))
        assert.deepEqual([ taken, outcome ], [ [ "lane", "lane", "lane" ], "ERR_LOCK_LOST" ])
        assert.equal(await third.tryLock(name), null)
    })
}

test("the ledger has a reader of the lane until its release, and an eviction admits no writer", async (t) => {
    const server = await redis(t, VOLATILE), locks = processOf(t, server), first = await lanedReader(locks)
    assert.deepEqual(await members(server), [ mainKey(first.name) ])
    await first.lock.release()
    assert.deepEqual(await members(server), [])
    const { name } = await lanedReader(locks)
    await evictAll(server)
    assert.equal(await processOf(t, server).tryLock(name), null)
})

test("a query shows a reader of the lane, and its release hands the lock to a writer", async (t) => {
    const server = await redis(t), other = processOf(t, server), { lock, name } = await lanedReader(processOf(t, server), { label: "report" })
    const { held } = await other.query()
    assert.deepEqual(held.map(({ mode, label, token, pid }) => [ mode, label, token, pid ]), [ [ "shared", "report", lock.token, process.pid ] ])
    assert.equal(await other.tryLock(name), null)
    const writing = other.lock(name)
    await waiters(other, 1)
    await lock.release()
    assert.ok((await writing).token > lock.token)
})

test("a reader of the lane does not overtake a writer that waits", async (t) => {
    const server = await redis(t), [ locks, writer ] = [ processOf(t, server), processOf(t, server) ]
    const { lock, name } = await lanedReader(processOf(t, server)), writing = writer.lock(name)
    await waiters(writer, 1)
    assert.deepEqual(await warmRound(locks, async () => [ await locks.tryLock(name, SHARED), ...ways ]), [ null, "lane" ])
    const reading = locks.lock(name, SHARED)
    await waiters(writer, 2)
    await lock.release()
    const written = await writing
    await waiters(writer, 1)
    await written.release()
    assert.ok((await reading).token > written.token)
})

test("further calls of the process join a reader of the lane, or wait for it", async (t) => {
    const server = await redis(t), locks = processOf(t, server), { lock, name } = await lanedReader(locks)
    const second = await locks.lock(name, SHARED), writing = locks.lock(name)
    await second.release()
    await waiters(locks, 1)
    assert.deepEqual((await locks.query()).held.map(({ token }) => token), [ lock.token ])
    await lock.release()
    await (await writing).release()
})

test("a reader of the lane is renewed", async (t) => {
    const server = await redis(t), { lock, name } = await lanedReader(processOf(t, server, { ttl: 9 }))
    const end = () => server.admin.command("PEXPIRETIME", mainKey(name)), first = await end()
    await waitFor(async () => await end() > first, { what: "a renewal", timeout: 60_000 })
    await lock.release()
})

test("a reader of the lane learns of a theft and of a flush before its next renewal", async (t) => {
    const server = await redis(t), locks = processOf(t, server)
    for (const rob of [ (name) => processOf(t, server).lock(name, { steal: true }), () => server.admin.command("FLUSHALL") ]) {
        const { lock, name } = await lanedReader(locks)
        await rob(name)
        await waitFor(() => lock.signal.aborted, { what: "the loss", timeout: 60_000 })
        assert.equal(lock.signal.reason.code, "ERR_LOCK_LOST")
    }
})
