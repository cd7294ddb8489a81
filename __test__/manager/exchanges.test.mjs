// How often a manager asks its server.
import { test } from "node:test"
import assert from "node:assert/strict"
import { channel } from "node:diagnostics_channel"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { redis, servers } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { managerOf } from "../support/world.mjs"
import { fewest } from "../support/fewest.mjs"
import { LockManager } from "../support/manager/world.mjs"
import { Tries } from "../../lib/calls/sets/several.js"

watchLeaks({ grace: 120_000 })

/** Milliseconds that each message takes. */
const DELAY = 100

for (const [ name, start ] of Object.entries(servers))
    test(`${name}: several names that are free take fewer round trips than there are names`, async (t) => {
        const server = await start(t)
        const proxy = await startProxy(server, t)
        const locks = new LockManager(server.url("", { connect_timeout: 30, ttl: 120 }, proxy.port))
        t.after(() => locks.close())
        const names = Array.from({ length: 16 }, (_, number) => `name-${number}`)
        const roundTrips = async (call) => {
            let lock
            const count = await proxy.roundTrips(async () => { lock = await locks[call](names) })
            await lock.release()
            return count
        }
        // From here on there are sessions, scripts and connections.
        await roundTrips("lock")
        proxy.delay(DELAY)
        for (const call of [ "lock", "tryLock" ]) {
            const count = await fewest(names.length, () => roundTrips(call))
            assert.ok(count < names.length, `${call}() of ${names.length} names took ${count} round trips`)
        }
    })

test("redis: a hand-over dates the new hold within its two round trips", async (t) => {
    const server = await redis(t), proxy = await startProxy(server, t)
    const [ one, other, observer ] = [ [ 30, proxy.port ], [ 31, proxy.port ], [ 32 ] ]
        .map(([ seconds, port ]) => managerOf(t, { url: (id) => server.url(id, { connect_timeout: seconds, ttl: 600 }, port) }))
    const count = await fewest(3, async () => {
        const first = await one.lock("order"), second = other.lock("order")
        const waiter = await waitFor(async () => (await observer.query()).pending[0], { what: "the waiter" })
        await waitFor(() => Date.now() > waiter.since, { what: "the next millisecond" })
        proxy.delay(DELAY)
        const trips = await proxy.roundTrips(() => Promise.all([ first.release(), second ]))
        proxy.delay(0)
        assert.ok((await observer.leader("order")).since > waiter.since)
        await (await second).release()
        return trips
    })
    assert.ok(count < 3, `${count} round trips`)
})

test("tryLock() asks for all names before the first answer", async (t) => {
    const locks = new LockManager((await redis(t)).url("", { connect_timeout: 30 }))
    t.after(() => locks.close())
    await locks.open()
    const start = channel("tracing:ipc-mutex:acquire:start")
    const asked = t.mock.fn()
    start.subscribe(asked)
    const call = locks.tryLock([ "a", "b", "c" ])
    start.unsubscribe(asked)
    await (await call).release()
    assert.equal(asked.mock.callCount(), 3)
})

test("of calls that try common names at once, one gets all of its own, in whatever order the server gets their requests", async () => {
    let seed = 1
    const below = (limit) => (seed = seed * 48271 % 2147483647) % limit
    for (let run = 0; run < 1500; run++) {
        const held = new Set(), underWay = []
        const send = (step) => new Promise((resolve) => { underWay.push(() => resolve(step())) })
        const attempt = (name) => send(() => held.has(name) ? null : held.add(name) && { release: () => send(() => held.delete(name)) })
        const orders = [ [ "ab", "ab" ], [ "abc", "abc", "abc" ], [ "acd", "bcd" ] ][run % 3]
        const calls = Promise.all(orders.map(async (order) => {
            const tries = new Tries(new Set())
            // Some have failed before.
            if (below(2) === 0)
                await tries.all([ ...order ], async () => null)
            return tries.all([ ...order ], attempt)
        }))
        await new Promise(setImmediate)
        while (underWay.length > 0) {
            underWay.splice(below(underWay.length), 1)[0]()
            await new Promise(setImmediate)
        }
        const won = (await calls).filter((locks) => locks !== null)
        assert.deepEqual(won.map(({ length }) => length), [ orders[0].length ], `run ${run}`)
        assert.equal(held.size, orders[0].length, `run ${run}`)
    }
})

for (const taken of "abc")
    test(`after a try has missed ${taken}, the next ones leave the other names alone while it is taken, and then ask for them at once`, async () => {
        const tries = new Tries(new Set())
        let asked = "", isTaken = true
        const attempt = async (name) => {
            asked += name
            await new Promise(setImmediate)
            asked += "."
            return name === taken && isTaken ? null : { release: async () => {} }
        }
        assert.equal(await tries.all([ ..."abc" ], attempt), null)
        asked = ""
        for (const order of [ "abc", "0abcd" ])
            assert.equal(await tries.all([ ...order ], attempt), null)
        isTaken = false
        for (let call = 0; call < 2; call++)
            assert.equal((await tries.all([ ..."abc" ], attempt)).length, 3)
        assert.equal(asked, `${taken}.`.repeat(3) + `${"abc".replace(taken, "")}..abc...`)
    })

test("a try that fails for one name gives back what it has got, also what comes later", async () => {
    const released = [], failure = new Error("refused")
    const attempt = async (name) => {
        if (name === "b")
            throw failure
        await new Promise(setImmediate)
        return { release: async () => released.push(name) }
    }
    await assert.rejects(new Tries(new Set()).all([ ..."abc" ], attempt), failure)
    assert.deepEqual(released, [ "c", "a" ])
})

test("redis: the commands for a lock do not grow with the number of others that the process holds", async (t) => {
    const server = await redis(t)
    // Scheduling decides which calls share a script, and so cost less than one that goes alone.
    const COUNT = 3000, ALONE = 7
    // By the runtime: a new manager has no express lane yet. A call that a grace period withholds would ask three times.
    const locks = new LockManager(server.url("", { connect_timeout: 120, ttl: 900, grace: 0 }))
    await locks.open()
    await server.admin.command("CONFIG", "RESETSTAT")
    await Promise.all(Array.from({ length: COUNT }, (_, number) => locks.lock(`name-${number}`)))
    const commands = Object.values(await server.admin.commandCounts()).reduce((sum, calls) => sum + calls)
    await locks.close()
    assert.ok(commands < 2 * ALONE * COUNT, `${commands / COUNT} commands per lock`)
})
