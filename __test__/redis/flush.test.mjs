// The server tells each process of a flush, and the process then renews all that it has.
import assert from "node:assert/strict"
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { test } from "node:test"
import { opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { redis, redisCluster, redisSentinel } from "../support/servers.mjs"
import { LATE, assertInTime, hasCode, retryAfterStall } from "../support/stalls.mjs"
import { waitFor } from "../support/waiting.mjs"
import { PATHS, lockAll, named, onLane, releaseAll, settledManager } from "./bursts.mjs"
import { lines } from "./lane.mjs"
import { imitate } from "./services.mjs"
import { PATIENT, processOf } from "./topology.mjs"

watchLeaks()

/** A patient process renews every 30 s, so only the notice can bring the news within this limit. */
const SOON = 20_000
const WITHOUT_LANE = PATHS["the general path"]

async function assertLost (...held) {
    await waitFor(() => held.every(({ signal }) => signal.aborted), { timeout: SOON, what: "the loss" })
    assert.deepEqual(held.map(({ signal }) => signal.reason.code), held.map(() => "ERR_LOCK_LOST"))
}

/** Flushes database 0, and waits for the renewal of a hold in another database. */
async function flushOther ({ admin }) {
    await admin.command("CONFIG", "RESETSTAT")
    await admin.command("FLUSHDB")
    await waitFor(async () => "pexpire" in await admin.commandCounts(), { timeout: SOON, what: "the renewal" })
}

for (const command of [ "FLUSHDB", "FLUSHALL ASYNC" ])
    test(`${command} ends holds of every kind without their next renewal`, async (t) => {
        const server = await redis(t), locks = processOf(t, server, WITHOUT_LANE)
        const held = [
            await locks.lock("a"), await locks.lock("b", { shared: true }), await locks.semaphore("c", { permits: 2 }).lock(),
            await locks.lock("d", { maxHold: 300_000 })
        ]
        await server.admin.command(...command.split(" "))
        await assertLost(...held)
    })

test("a flush ends a hold of the express lane before the runtime would take that over", { timeout: 120_000 }, async (t) => {
    const server = await redis(t), locks = processOf(t, server)
    const reason = await onLane(locks, [ "a" ], async () => {
        const { signal } = await locks.lock("a")
        await Promise.all([ once(signal, "abort"), server.admin.command("FLUSHDB") ])
        return signal.reason
    })
    assert.equal(reason.code, "ERR_LOCK_LOST")
})

test("holders hear of a flush behind Sentinels, and from each primary of a cluster", async (t) => {
    const [ sentinel, cluster ] = await Promise.all([ redisSentinel(t, { replicas: 0 }), redisCluster(t, { primaries: 2, replicas: 0 }) ])
    const locks = processOf(t, cluster), held = new Map([ [ sentinel.nodes[0], await processOf(t, sentinel).lock("a") ] ])
    for (const node of cluster.nodes)
        held.set(node, await locks.lock(await cluster.idOn(node)))
    for (const [ node, lock ] of held) {
        assert.equal(lock.signal.aborted, false)
        await node.admin.command("FLUSHDB")
        await assertLost(lock)
    }
})

test("a connection that replaces another hears of a flush too", async (t) => {
    const server = await redis(t), proxy = await startProxy(server, t)
    const mutex = await opened(t, server.url("foo", WITHOUT_LANE, proxy.port)), reconnected = once(mutex, "reconnect")
    proxy.reset()
    await reconnected
    const lock = await mutex.lock()
    await server.admin.command("FLUSHDB")
    await assertLost(lock)
})

for (const [ path, params ] of Object.entries(PATHS)) {
    test(`on ${path}, a waiter gets the lock that a flush has freed`, async (t) => {
        const server = await redis(t), holder = await opened(t, server.url("foo", { ...PATIENT, ttl: 601 }))
        const waiter = await settledManager(t, server, server.url("", params), [ "foo" ]), lock = await holder.lock()
        const next = waiter.withLock("foo", { timeout: SOON }, ({ token }) => token)
        await pending(holder, 1)
        await server.admin.command("FLUSHDB")
        await assertLost(lock)
        assert.ok(await next > lock.token)
    })

    test(`on ${path}, flushes of another database fail no call, and leave no lock`, async (t) => {
        const server = await redis(t), names = named(20)
        const locks = await settledManager(t, server, server.url("", { ...params, db: 1 }), names)
        for (let round = 0; round < 30; round++) {
            const [ held ] = await Promise.all([ Promise.all(names.map((name) => locks.tryLock(name))), server.admin.command("FLUSHDB") ])
            assert.ok(held.every((lock) => lock?.signal.aborted === false))
            await Promise.all([ releaseAll(held), server.admin.command("FLUSHDB") ])
        }
        assert.deepEqual(await server.admin.traces(), [])
    })
}

test("a flush of another database keeps holds, the order of waiters and all connections, and is no outage", (t) => retryAfterStall(t, async () => {
    const server = await redis(t), url = (ttl) => server.url("", { ...PATIENT, ttl, db: 1 }), events = [], order = []
    const [ holder, ...waiters ] = await Promise.all([ 600, 601, 602 ].map((ttl) => settledManager(t, server, url(ttl), [ `own-${ttl}` ])))
    holder.on("disconnect", () => events.push("disconnect")).on("reconnect", () => events.push("reconnect"))
    const ids = async () => (await lines(server)).map(({ id }) => id), before = await ids()
    const lock = await holder.lock("a"), served = []
    for (const [ at, waiter ] of waiters.entries()) {
        served.push(waiter.withLock("a", () => order.push(at)))
        await pending(holder, at + 1)
    }
    await flushOther(server)
    await lock.release()
    await Promise.all(served)
    assert.deepEqual(order, [ 0, 1 ])
    // After a stall, a process may take its connection for dead.
    assertInTime(events.length === 0 && String(await ids()) === String(before), `events: ${events}; connections: ${before}, then ${await ids()}`)
}, { explains: hasCode(LATE) }))

test("the server tracks no key for the notice", async (t) => {
    const server = await redis(t), locks = processOf(t, server, WITHOUT_LANE), held = await lockAll(locks, named(20))
    await Promise.all([ locks.query(), locks.tryReserve("seat", 60_000), locks.once("bill", { every: 60_000 }, () => {}) ])
    const info = await server.admin.command("INFO")
    assert.deepEqual(info.match(/^tracking_(clients|total_keys|total_prefixes):\d+/gm), [ "tracking_clients:1", "tracking_total_keys:0", "tracking_total_prefixes:0" ])
    await releaseAll(held)
})

test("a user with the manual's permissions hears of a flush, and is denied nothing", async (t) => {
    const server = await redis(t, { user: "app", password: true })
    const [ , rules ] = /^ACL SETUSER lock on \S+ ([^`]+)/m.exec(readFileSync(new URL("../../docs/redis.md", import.meta.url), "utf8"))
    await server.admin.command("ACL", "SETUSER", "app", "-@all", "resetkeys", ...rules.trim().split(/\s+/))
    const lock = await processOf(t, server, WITHOUT_LANE).lock("a")
    assert.deepEqual(await server.admin.command("ACL", "LOG"), [])
    await server.admin.command("FLUSHDB")
    await assertLost(lock)
})

for (const [ who, refuse ] of Object.entries({
    "the ACL": (_t, { admin, port }) => admin.command("ACL", "SETUSER", "default", "-client", "+client|setname").then(() => port),
    "a proxy": (t, server) => imitate(t, server, { info: "*", refuses: /^CLIENT TRACKING/ })
}))
    test(`if ${who} refuses the notice, the login still reads INFO, and the next renewal finds a flush`, (t) => retryAfterStall(t, async () => {
        const server = await redis(t), port = await refuse(t, server)
        const lock = await processOf(t, server, { ttl: 3 }, port).lock("a")
        assert.match(await server.admin.command("INFO", "clients"), /^tracking_clients:0/m)
        assert.deepEqual(await server.admin.command("KEYS", "*:ledger"), [])
        await server.admin.command("FLUSHDB")
        await assertLost(lock)
        assertInTime(/no longer has/.test(lock.signal.reason.message), lock.signal.reason.message)
    }, { explains: hasCode(LATE) }))
