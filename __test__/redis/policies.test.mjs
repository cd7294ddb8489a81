// An eviction policy that the server hides, or that changes under running processes.
import assert from "node:assert/strict"
import { test } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { redis, redisCluster } from "../support/servers.mjs"
import { firstCommand, startShardingProxy } from "../support/sharding-proxy.mjs"
import { waitFor } from "../support/waiting.mjs"
import { HOUR, KINDS, LEDGER, VOLATILE, configure, doubled, evictAll, hiding, limited, members } from "./evicting.mjs"
import { processOf, warnings } from "./topology.mjs"

watchLeaks()

/** With a grace period, a lock reads `INFO` if the last reading is older than a second. */
const GRACE = { grace: 0.001 }
const ANY_KEY = { code: "ERR_SERVER", message: /allkeys-lru.*set noeviction.*accept_eviction=true/ }

/** Resolves when no client has read `INFO` within the last second. */
function staleReadings ({ admin }) {
    return waitFor(async () => (await admin.clients()).every(({ idle }) => Number(idle) >= 3), { what: "idle connections", every: 100 })
}

for (const fields of [ [ "maxmemory_policy" ], [ "maxmemory" ], [ "maxmemory", "maxmemory_policy", "evicted_keys" ] ])
    test(`what is evicted stays taken where INFO lacks ${fields.join(", ")}`, async (t) => {
        assert.deepEqual(await doubled(t, await hiding(t, await redis(t, VOLATILE), ...fields)), [])
    })

test("what is evicted stays taken for a user without INFO", async (t) => {
    const server = await redis(t, VOLATILE)
    await server.admin.command("ACL", "SETUSER", "default", "-info")
    assert.deepEqual(await doubled(t, server), [])
})

test("a server that shows noeviction, or no limit, gets no ledger although it hides the other", async (t) => {
    for (const [ options, hidden ] of [ [ limited("noeviction"), "maxmemory" ], [ limited("allkeys-lru", "0"), "maxmemory_policy" ] ]) {
        const server = await redis(t, options), locks = processOf(t, await hiding(t, server, hidden))
        assert.ok(await locks.lock("a") && await locks.tryReserve("a", HOUR))
        assert.deepEqual(await members(server), [])
    }
})

test("allkeys-lru is refused behind a hidden limit, unless the URL accepts evictions", async (t) => {
    const server = await hiding(t, await redis(t, limited("allkeys-lru")), "maxmemory")
    await assert.rejects(processOf(t, server).lock("a"), ANY_KEY)
    assert.ok(await processOf(t, server, { accept_eviction: true }).lock("a"))
})

test("a confined user without INFO can look and release, and each remedy in its error lets it lock", async (t) => {
    const server = await redis(t), rule = (...rules) => server.admin.command("ACL", "SETUSER", "default", ...rules)
    const confine = () => rule("-info", "resetkeys", "~shop*", "~{shop*", "~{/lock.IPC-Mutex-rpm}:token")
    await confine()
    await processOf(t, server, { accept_eviction: true }).tryReserve("shop", HOUR)
    const locks = processOf(t, server), refusal = { code: "ERR_SERVER", message: /add \+info or ~\*lock\.IPC-Mutex-rpm\*:ledger.*accept_eviction=true/ }
    await assert.rejects(locks.lock("shop"), refusal)
    await assert.rejects(locks.tryReserve("shop2", HOUR), refusal)
    assert.equal(await locks.isLocked("shop"), false)
    assert.equal(await (await locks.reservation("shop")).release(), true)
    for (const remedy of [ "+info", "~*lock.IPC-Mutex-rpm*:ledger" ]) {
        await rule(remedy)
        assert.equal(await locks.withLock("shop", () => remedy), remedy)
        await confine()
    }
})

test("a confined user whose INFO has no policy is not told to add +info, and the remedy in its error lets it lock", async (t) => {
    const server = await redis(t, VOLATILE), rule = (...rules) => server.admin.command("ACL", "SETUSER", "default", ...rules)
    await rule("resetkeys", "~shop*", "~{shop*", "~{/lock.IPC-Mutex-rpm}:token")
    const locks = processOf(t, await hiding(t, server, "maxmemory_policy"))
    await assert.rejects(locks.lock("shop"), { code: "ERR_SERVER", message: /: add ~\*lock\.IPC-Mutex-rpm\*:ledger to the ACL user.*accept_eviction=true/ })
    await rule("~*lock.IPC-Mutex-rpm*:ledger")
    assert.equal(await locks.withLock("shop", () => "granted"), "granted")
})

test("once a proxy keeps the ledger on another shard, holds and reservations go on, and new ones need accept_eviction", async (t) => {
    const server = await redis(t, VOLATILE), proxy = await startShardingProxy(server, { shards: 1 })
    t.after(proxy.close)
    const hidden = await hiding(t, { host: server.host, port: proxy.port, url: (...args) => server.url(...args) }, "maxmemory_policy")
    const locks = processOf(t, hidden), accepting = processOf(t, hidden, { accept_eviction: true })
    const [ lock, seat, table ] = [ await locks.lock("a"), await locks.tryReserve("seat", HOUR), await accepting.tryReserve("table", HOUR) ]
    proxy.isStrict = true
    await seat.extend(2 * HOUR)
    assert.equal(await locks.isLocked("a"), true)
    await lock.release()
    assert.deepEqual([ await seat.release(), await table.release() ], [ true, true ])
    const refusal = { code: "ERR_SERVER", message: /out of reach.*accept_eviction=true/ }
    await assert.rejects(locks.lock("a"), refusal)
    await assert.rejects(locks.tryReserve("seat", HOUR), refusal)
    assert.ok(await accepting.tryLock("a") && await accepting.tryReserve("seat", HOUR))
})

test("the first call after a change to volatile-lru", { concurrency: true }, async (t) => {
    const changed = async (t) => {
        const server = await redis(t), locks = processOf(t, server, GRACE)
        await locks.withLock("warm", () => {})
        await staleReadings(server)
        await configure(server, "volatile-lru")
        return { server, old: locks, fresh: processOf(t, server) }
    }
    await Promise.all([ "exclusive", "shared", "permit" ].flatMap((kind) => [
        t.test(`gets a hold that outlasts an eviction: ${kind}`, async (t) => {
            const { server, old, fresh } = await changed(t), [ take, tryToTake ] = KINDS[kind]
            await take(old)
            await evictAll(server)
            assert.equal(await tryToTake(fresh), null)
        }),
        t.test(`does not get what was evicted under another holder: ${kind}`, async (t) => {
            const { server, old, fresh } = await changed(t), [ take, tryToTake ] = KINDS[kind]
            await take(fresh)
            await evictAll(server)
            assert.equal(await tryToTake(old), null)
        })
    ]))
})

test("a busy process notices volatile-lru, also in a cluster, and leaves no entry behind", async (t) => {
    const single = await redis(t), cluster = await redisCluster(t, { primaries: 1, replicas: 0 })
    for (const [ server, node ] of [ [ single, single ], [ cluster, cluster.nodes[0] ] ]) {
        const locks = processOf(t, server, GRACE), ledgers = () => node.admin.command("KEYS", "*:ledger"), earlier = await locks.lock("earlier")
        await configure(node, "volatile-lru")
        await waitFor(() => locks.withLock("a", async () => (await ledgers()).length === 1), { what: "an entry" })
        await earlier.release()
        assert.deepEqual(await ledgers(), [])
    }
})

test("a process that only reserves notices volatile-lru after a hundred calls, also with grace=0", async (t) => {
    const server = await redis(t), locks = processOf(t, server)
    await locks.reservation("seat")
    await configure(server, "volatile-lru")
    for (let call = 0; call < 110; call++)
        await locks.reservation("seat")
    const { owner } = await locks.tryReserve("seat", HOUR)
    await evictAll(server)
    assert.equal((await locks.reservation("seat")).owner, owner)
})

test("a process that has not noticed volatile-lru frees the reservation of one that has, also in a cluster", async (t) => {
    const single = await redis(t), cluster = await redisCluster(t, { primaries: 1, replicas: 0 })
    for (const [ server, node ] of [ [ single, single ], [ cluster, cluster.nodes[0] ] ]) {
        const [ worker, service ] = [ processOf(t, server), processOf(t, server) ]
        await worker.reservation("seat")
        await configure(node, "volatile-lru")
        await service.tryReserve("seat", HOUR)
        assert.equal(await (await worker.reservation("seat")).release(), true)
        assert.deepEqual(await node.admin.command("KEYS", "*:ledger"), [])
        assert.ok(await service.tryReserve("seat", HOUR))
    }
})

test("after a change to allkeys-lru, new calls are refused from the first eviction on, until the policy is changed back", async (t) => {
    const server = await redis(t), seen = warnings(t, "IPC_MUTEX_REDIS_EVICTION"), locks = processOf(t, server, GRACE)
    await locks.withLock("a", () => {})
    await configure(server, "allkeys-lru")
    await waitFor(() => locks.withLock("a", () => seen.length === 1), { what: "the warning" })
    const seat = await locks.tryReserve("seat", Infinity)

    // Only a volatile policy spares the endless reservation for certain.
    await configure(server, "volatile-lru")
    await evictAll(server)
    await configure(server, "allkeys-lru")
    await assert.rejects(locks.lock("a"), ANY_KEY)
    await assert.rejects(locks.tryReserve("other", HOUR), ANY_KEY)
    await assert.rejects(locks.once("job", { every: HOUR }, assert.fail), ANY_KEY)
    assert.equal(await locks.isLocked("a"), false)
    assert.equal(await seat.release(), true)

    await configure(server, "noeviction")
    assert.ok(await locks.tryLock("a") && await locks.tryReserve("other", HOUR))
    assert.equal(seen.length, 1)
})

test("a grant is given back if the reading beside it finds that allkeys-lru has evicted", async (t) => {
    const server = await redis(t), locks = processOf(t, server, GRACE)
    await locks.withLock("a", () => {})
    await staleReadings(server)
    await configure(server, "allkeys-lru")
    await evictAll(server)
    await assert.rejects(locks.lock("a"), ANY_KEY)
    await waitFor(async () => !await locks.isLocked("a"), { what: "a free lock" })
})

test("behind a hidden limit, a record that is gone comes back with its owner, also on a promoted replica that has evicted nothing", async (t) => {
    const options = { config: [ ...VOLATILE.config, "repl-diskless-sync-delay 0" ] }, [ server, replica ] = [ await redis(t, options), await redis(t, options) ]
    const locks = processOf(t, await hiding(t, server, "maxmemory")), key = "{seat/lock.IPC-Mutex-rpm}:reservation"
    const { owner } = await locks.tryReserve("seat", HOUR)
    assert.equal(await server.admin.command("DEL", key), 1)
    assert.equal((await locks.reservation("seat"))?.owner, owner)

    await evictAll(server)
    await replica.follow(server)
    await replica.admin.command("REPLICAOF", "NO", "ONE")
    assert.match(await replica.admin.command("INFO", "stats"), /^evicted_keys:0\r/m)
    assert.equal(await replica.admin.command("EXISTS", key), 0)
    assert.equal((await processOf(t, await hiding(t, replica, "maxmemory")).reservation("seat"))?.owner, owner)
})

test("on a server without a limit, a lock sends two scripts and at most one INFO, a reservation one script, and none names the ledger", async (t) => {
    const server = await redis(t), proxy = await startProxy(server, t), locks = processOf(t, server, { ...GRACE, max_hold: 6000 }, proxy.port)
    let text = "", first
    proxy.screen((bytes, connection) => { text += (first ??= connection) === connection ? bytes.toString("latin1") : "" })
    const sentBy = async (call) => {
        const from = text.length, names = []
        await call()
        for (let rest = text.slice(from), command; (command = firstCommand(rest)) !== undefined; rest = rest.slice(command.length))
            names.push(command.words[0])
        return names.filter((name) => name !== "PING").sort()
    }
    const lock = () => locks.withLock("a", () => {})
    await Promise.all([ lock(), locks.tryReserve("warm", HOUR) ])
    await lock()
    await staleReadings(server)
    assert.deepEqual(await sentBy(lock), [ "EVALSHA", "EVALSHA", "INFO" ])
    assert.deepEqual(await sentBy(() => locks.tryReserve("seat", HOUR)), [ "EVALSHA" ])
    assert.ok(!text.includes(LEDGER))
})
