// examples/shards in real processes. Each round of events has one event for each of the six shards, so event n belongs to shard (n - 1) % 6.
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { postgres } from "../support/servers.mjs"
import { onUnix } from "../support/systems.mjs"
import { workersOf } from "./worker-fleet.mjs"

const server = await postgres(after), SHARDS = [ 0, 1, 2, 3, 4, 5 ]

const count = (instance, line) => instance.stdout.split("\n").filter((each) => each === line).length
const shardsOf = (instance) => SHARDS.filter((shard) => count(instance, `follows ${shard}`) > count(instance, `leaves ${shard}`))
const eventOf = (shard, round) => 6 * round + shard + 1

async function shardsFleet (t) {
    const fleet = await workersOf(t, server, "shards")
    return {
        ...fleet,
        addRound: () => fleet.column("INSERT INTO events (shard) SELECT generate_series(0, 5)"),
        drained: () => fleet.until("all events", async () => (await fleet.column("SELECT id FROM events")).length === 0),
        spreadOver: (...instances) => fleet.until(`an even spread over ${instances.length}`, () =>
            instances.every((instance) => shardsOf(instance).length === 6 / instances.length) && new Set(instances.flatMap(shardsOf)).size === 6)
    }
}

test("the shards spread at each start, SIGTERM and kill, and only the killed instance's event repeats", onUnix, async (t) => {
    const fleet = await shardsFleet(t), first = await fleet.start()
    await fleet.spreadOver(first)

    // The first instance must give up shard 5, which it took last, in the middle of an event.
    const surplus = fleet.hold(`5/${eventOf(5, 0)}`)
    await fleet.addRound()
    await surplus
    const second = await fleet.start()
    await fleet.until("the idle shards to move", () => shardsOf(second).length === 2)
    assert.deepEqual(shardsOf(second), [ 3, 4 ])
    await (await surplus).finish()
    await fleet.spreadOver(first, second)
    const third = await fleet.start()
    await fleet.spreadOver(first, second, third)

    /** Adds a round, and keeps `instance` in the middle of one of its events. */
    async function busy (instance, round) {
        const [ shard ] = shardsOf(instance), held = fleet.hold(`${shard}/${eventOf(shard, round)}`)
        await fleet.addRound()
        const event = await held
        await fleet.until("the other events", async () => (await fleet.column("SELECT id FROM events")).length === 1)
        return event
    }

    await fleet.stop(first, (await busy(first, 1)).finish)
    await fleet.spreadOver(second, third)
    const { piece } = await busy(second, 2)
    await fleet.kill(second)
    await fleet.spreadOver(third)
    await fleet.drained()
    await fleet.stop(third)

    for (const shard of SHARDS)
        assert.deepEqual(fleet.history(shard), [ 0, 1, 2, ...piece.startsWith(`${shard}/`) ? [ 2 ] : [] ].map((round) => eventOf(shard, round)))
    assert.deepEqual([ shardsOf(first), shardsOf(third), fleet.errors() ], [ [], [], "" ])
})

test("each event is handled although each step fails once", onUnix, async (t) => {
    const faults = [
        ...[ "semaphore.lock", "semaphore.query", "tryLock", "work" ].map((step) => `before ${step}`),
        ...[ "SELECT id", "DELETE" ].flatMap((query) => [ `before ${query}`, `after ${query}` ])
    ]
    const fleet = await shardsFleet(t)
    await fleet.addRound()
    const instance = await fleet.start(faults)
    await fleet.drained()
    await fleet.spreadOver(instance)
    await fleet.stop(instance)
    assert.deepEqual(fleet.errors().match(/(?<=^Error: injected: ).*/gm).sort(), faults.toSorted())
    // The event whose DELETE did not arrive is handled twice.
    const events = SHARDS.flatMap(fleet.history)
    assert.deepEqual([ [ ...new Set(events) ], events.length ], [ [ 1, 2, 3, 4, 5, 6 ], 7 ])
})

test("an instance that loses its permit and its shards takes them again", onUnix, async (t) => {
    const fleet = await shardsFleet(t), first = await fleet.start()
    await fleet.spreadOver(first)
    await fleet.column("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND application_name LIKE 'ipc-mutex%'")
    await fleet.until("the loss", () => SHARDS.every((shard) => count(first, `leaves ${shard}`) > 0))
    // The second instance would take all shards if it did not count the first.
    const second = await fleet.start()
    await fleet.spreadOver(first, second)
    await fleet.addRound()
    await fleet.drained()
    await Promise.all([ fleet.stop(first), fleet.stop(second) ])
    assert.deepEqual(SHARDS.flatMap(fleet.history), [ 1, 2, 3, 4, 5, 6 ])
    assert.match(fleet.errors(), /ERR_LOCK_LOST/)
})
