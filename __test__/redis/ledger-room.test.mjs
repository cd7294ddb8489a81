// The ledger has no expiry, and must leave room for the application: ended entries go, and living ones take at most half of the memory.
import assert from "node:assert/strict"
import { test } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { redis, redisCluster } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { HOUR, LEDGER, VOLATILE, configure, evictAll, hiding, limited, members } from "./evicting.mjs"
import { processOf } from "./topology.mjs"

watchLeaks()

const SMALL = limited("volatile-lru", "4mb"), FULL = { code: "ERR_SERVER", message: /half of the memory.*set noeviction.*accept_eviction=true/ }
const PAGE = "x".repeat(20_000), LONG = "n".repeat(300)

const cache = ({ admin }, key = "page") => admin.command("SET", key, PAGE, "EX", 600)
const field = async ({ admin }, name) => Number(new RegExp(`^${name}:(\\d+)`, "m").exec(await admin.command("INFO"))[1])

/** Fills the server with entries that have ended, as a process leaves them that died after a burst. */
async function fillWithEnded (server, policy = "volatile-lru") {
    await configure(server, policy)
    await server.admin.command("EVAL", "for n = 1, 20000 do redis.call('ZADD', KEYS[1], n, ARGV[1] .. n) end", 1, LEDGER, LONG)
    await configure(server, policy, "4mb")
    await assert.rejects(cache(server), /OOM/)
}

/** Reserves names that begin with `stem` until that is refused, and gives the reservations. */
async function reserveAll (locks, stem) {
    const made = []
    const reserve = async (caller) => {
        for (let at = 0; at < 2000; at++)
            made.push(await locks.tryReserve(`${stem}:${caller}:${at}`, HOUR))
    }
    await Promise.all(Array.from({ length: 8 }, (_, caller) => assert.rejects(reserve(caller), FULL)))
    return made
}

/** Asserts that the ledger takes about half of the memory for data, and that the application can write. */
async function assertHalf (server) {
    const forData = await field(server, "maxmemory") - await field(server, "used_memory_startup")
    const share = await server.admin.command("MEMORY", "USAGE", LEDGER, "SAMPLES", 0) / forData
    assert.ok(share > 0.3 && share < 0.7, `the ledger takes ${share}`)
    for (let at = 0; at < 20; at++)
        assert.equal(await cache(server, `page:${at}`), "OK")
}

test("on a server that ended entries have filled, a lock and a reservation each trim a batch, and succeed", async (t) => {
    const server = await redis(t, SMALL), locks = processOf(t, server), count = () => server.admin.command("ZCOUNT", LEDGER, 0, 20_000)
    await locks.withLock("a", () => {})
    await fillWithEnded(server)
    assert.ok(await locks.tryLock("a"))
    const afterLock = await count()
    assert.ok(await locks.tryReserve("seat", HOUR))
    const left = await count()
    assert.ok(afterLock <= 19_900 && left <= afterLock - 100 && left > 19_000, `${afterLock}, then ${left}`)
})

for (const policy of [ "volatile-lru", "noeviction" ])
    test(`under ${policy}, a login alone empties a ledger of ended entries that fills the server`, async (t) => {
        const server = await redis(t)
        await fillWithEnded(server, policy)
        await processOf(t, server).isLocked("a")
        await waitFor(async () => await server.admin.command("EXISTS", LEDGER) === 0, { what: "the trim" })
        assert.equal(await cache(server), "OK")
    })

test("entries go without a further call", { concurrency: true }, async (t) => {
    const onlyLongLeft = (...nodes) => waitFor(async () => {
        const ledgers = await Promise.all(nodes.map(async ({ admin }) => {
            const keys = await admin.command("KEYS", "*:ledger")
            return await Promise.all(keys.map((key) => admin.command("ZRANGE", key, 0, -1)))
        }))
        const left = ledgers.flat(2)
        return left.length === 2 && left.every((member) => member.startsWith("{long/"))
    }, { what: "the trim", every: 200 })
    const burst = async (locks) => {
        await locks.tryReserve("long", HOUR)
        await Promise.all(Array.from({ length: 50 }, (_, at) => locks.tryReserve(`event:${at}`, 1000)))
    }
    await Promise.all([
        t.test("those of a process's own reservations, while a longer one stays", async (t) => {
            const server = await redis(t, VOLATILE)
            await burst(processOf(t, server))
            await onlyLongLeft(server)
        }),
        t.test("the same in all slots of a cluster", async (t) => {
            const server = await redisCluster(t, { primaries: 2, replicas: 0, ...VOLATILE })
            await burst(processOf(t, server))
            await onlyLongLeft(...server.nodes)
        }),
        t.test("those of a process that has ended, which were still living at another's login", async (t) => {
            const server = await redis(t, VOLATILE), gone = processOf(t, server)
            await gone.tryReserve("seat", 2000)
            await gone.close()
            await processOf(t, server).isLocked("a")
            await waitFor(async () => (await members(server)).length === 0, { what: "the trim", every: 200 })
        }),
        t.test("but a process whose login found no ledger, and that has only taken locks, sends no trim", async (t) => {
            const server = await redis(t, VOLATILE), proxy = await startProxy(server, t)
            await processOf(t, server, {}, proxy.port).withLock("a", () => {})
            let sent = ""
            proxy.screen((bytes) => { sent += bytes })
            // The round of a later process shows that the first process has had its round.
            await processOf(t, server).tryReserve("witness", 1)
            await waitFor(async () => (await members(server)).length === 0, { what: "the trim", every: 200 })
            assert.doesNotMatch(sent, /:ledger/)
        })
    ])
})

test("at half of the memory, only new reservations are refused", async (t) => {
    const server = await redis(t, SMALL), locks = processOf(t, server), [ first, second, ...others ] = await reserveAll(locks, LONG)
    await assertHalf(server)
    await assert.rejects(processOf(t, server).reserve("new", HOUR), FULL)
    assert.equal(await locks.reservation("new"), null)

    // A full server could evict the lock. The ledger keeps its size.
    await evictAll(server)
    assert.equal(await locks.withLock("a", () => "granted"), "granted")
    assert.equal(await locks.tryReserve(first.name, HOUR), null)
    assert.equal((await locks.tryReserve(first.name, HOUR, { owner: first.owner })).token, first.token)
    await second.extend(2 * HOUR)
    assert.ok(await locks.tryReserve("endless", Infinity))
    assert.ok(await processOf(t, server, { accept_eviction: true }).tryReserve("accepted", HOUR))

    for (const reservation of others.slice(0, 20))
        assert.equal(await reservation.release(), true)
    assert.ok(await locks.tryReserve("new", HOUR))
})

test("the cap counts the bytes of what is stored, whatever the next name is like", async (t) => {
    const server = await redis(t, SMALL), locks = processOf(t, server)
    await reserveAll(locks, LONG)
    assert.deepEqual(await reserveAll(locks, "short"), [])
})

test("the first call after the operator has followed the error succeeds", async (t) => {
    const server = await redis(t, SMALL), [ one, other ] = [ processOf(t, server), processOf(t, server) ]
    await reserveAll(one, LONG)
    // The keys of the reservations fill the other half, so that the server would be out of memory without eviction.
    await evictAll(server)
    await assert.rejects(other.tryReserve("a", HOUR), FULL)
    await configure(server, "noeviction", "4mb")
    assert.ok(await one.tryReserve("a", HOUR))
    await configure(server, "volatile-lru", "8mb")
    assert.ok(await other.tryReserve("b", HOUR))
})

test("behind a hidden limit, the peak of a server that has evicted stands in for it", async (t) => {
    const server = await redis(t, SMALL)
    for (let at = 0; await field(server, "evicted_keys") === 0; at++)
        await cache(server, `page:${at}`)
    await reserveAll(processOf(t, await hiding(t, server, "maxmemory")), LONG)
    await assertHalf(server)
})

test("in a cluster, each slot has its share of the room", async (t) => {
    const server = await redisCluster(t, { primaries: 1, replicas: 0, ...VOLATILE }), locks = processOf(t, server)
    const slotOf = (name) => server.nodes[0].admin.command("CLUSTER", "KEYSLOT", `${name}/lock.IPC-Mutex-rpm`)
    await locks.tryReserve("seat", HOUR)
    const { admin } = server.nodes[0], [ ledger ] = await admin.command("KEYS", "*:ledger")
    await admin.command("EVAL", "for n = 1, 100 do redis.call('ZADD', KEYS[1], 2 ^ 50, 'other:' .. n) end", 1, ledger)
    await (await locks.reservation("seat")).release()
    await assert.rejects(locks.tryReserve("seat", HOUR), FULL)
    assert.notEqual(await slotOf("table"), await slotOf("seat"))
    assert.ok(await locks.tryReserve("table", HOUR))
})
