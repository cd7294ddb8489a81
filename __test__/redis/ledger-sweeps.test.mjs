// In a cluster, a sweep removes the ended entries that departed processes have left in the ledgers of all slots. A healthy cache pays little for that.
// time limit: 600 s
import assert from "node:assert/strict"
import { test } from "node:test"
import { fewest } from "../support/fewest.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { fresh } from "../support/manager/world.mjs"
import { redisCluster } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { HOUR, VOLATILE, configure } from "./evicting.mjs"
import { processOf } from "./topology.mjs"

watchLeaks()

/** The slots of one round trip. */
const PAGE = 256
/** The first connection waits for a sweep for half of this, which no machine needs. */
const PATIENT = { connect_timeout: 900 }

/** Gives the node's slots an entry that has ended, if their tag is below `ARGV[1]`. A slot's tag is the smallest number that leads to it. */
const LEAVE_ENDED = `local seen = {}
    for tag = 0, ARGV[1] - 1 do
        local slot = redis.call('CLUSTER', 'KEYSLOT', tag)
        if not seen[slot] then
            seen[slot] = true
            redis.pcall('ZADD', '{' .. tag .. '}lock.IPC-Mutex-rpm:ledger', 1, string.rep('n', 1000))
        end
    end`
const HAS_ENDED = `for _, key in ipairs(redis.call('KEYS', '*:ledger')) do
        if redis.call('ZCOUNT', key, 1, 1) > 0 then return 1 end
    end
    return 0`

const start = (t, primaries) => redisCluster(t, { primaries, replicas: 0, ...VOLATILE })
const info = ({ admin }, section) => admin.command("INFO", section)
const usedMemory = async (node) => Number(/^used_memory:(\d+)/m.exec(await info(node, "memory"))[1])
const ledgers = async ({ nodes }) => (await Promise.all(nodes.map(({ admin }) => admin.command("KEYS", "*:ledger")))).flat().length
const leaveEnded = ({ admin }, tags) => admin.command("EVAL", LEAVE_ENDED, 0, tags)

/** How many scripts have run. A call for a script that the node has yet to load does not count. */
async function scripts (node) {
    const rows = (await info(node, "commandstats")).matchAll(/^cmdstat_eval\w*:calls=(\d+).*failed_calls=(\d+)/gm)
    return rows.reduce((sum, [ , calls, failed ]) => sum + (calls - failed), 0)
}

/** Whether the application can write on each node. */
const writes = (server) => Promise.all(server.nodes.map(async (node) =>
    node.admin.command("SET", `{${await server.idOn(node)}/lock.IPC-Mutex-rpm}page`, "x", "EX", 600).then(() => true, () => false)))

/** Fills each node beyond its limit, as a process does that ends before its many reservations. */
async function fillWithEnded (server) {
    for (const node of server.nodes) {
        await leaveEnded(node, 8000)
        await configure(node, "volatile-lru", await usedMemory(node) - 1_000_000)
    }
    assert.ok(!(await writes(server)).includes(true))
}

/** A cluster of one node whose cached pages take most of its memory. */
async function healthyCache (t, endedTags) {
    const server = await start(t, 1), [ node ] = server.nodes
    await node.admin.command("EVAL", "for n = 1, 200 do redis.call('SET', KEYS[1] .. n, string.rep('x', 90000), 'EX', 3600) end", 1, "{page}")
    await leaveEnded(node, endedTags)
    await configure(node, "volatile-lru", await usedMemory(node) + 1_000_000)
    return { server, node }
}

test("a short process frees all nodes of a full cluster before its first lock, and living reservations stay", async (t) => {
    const server = await start(t, 2), departed = processOf(t, server)
    await departed.tryReserve("seat", HOUR, { owner: "Ada" })
    await departed.close()
    await fillWithEnded(server)
    const locks = processOf(t, server, PATIENT)
    assert.equal(await locks.withLock("report", () => "ran"), "ran")
    assert.equal((await locks.reservation("seat")).owner, "Ada")
    await locks.close()
    assert.deepEqual([ await ledgers(server), await writes(server) ], [ 1, [ true, true ] ])
})

test("a short process on a healthy cache runs no script for a sweep, although entries have ended", async (t) => {
    const { server, node } = await healthyCache(t, 8000), LIMIT = 10
    const count = await fewest(LIMIT, async () => {
        const before = await scripts(node), locks = processOf(t, server)
        await locks.withLock("report", () => {})
        await locks.close()
        return await scripts(node) - before
    })
    assert.ok(count < LIMIT, `${count} scripts`)
})

test("a process that stays", { concurrency: true }, async (t) => {
    await Promise.all([
        t.test("sweeps after a node has refused its lock", async (t) => {
            const server = await start(t, 1), locks = processOf(t, server)
            await locks.withLock("report", () => {})
            await fillWithEnded(server)
            // A call whose own slot has an ended entry makes its room.
            await waitFor(() => locks.withLock(fresh(), () => false).catch(({ message }) => /out of memory/.test(message)), { what: "a refusal" })
            // The node may have evicted such a lock, whose entry then lives on.
            await waitFor(async () => await server.nodes[0].admin.command("EVAL", HAS_ENDED, 0) === 0, { timeout: 500_000, every: 500, what: "the sweep" })
            assert.deepEqual([ await writes(server), await locks.withLock(fresh(), () => "ran") ], [ [ true ], "ran" ])
        }),
        t.test("trims one page of a healthy cache's slots, and goes no further if fewer than 8 had ended entries", async (t) => {
            const { server, node } = await healthyCache(t, 7), before = await scripts(node), locks = processOf(t, server)
            await locks.open()
            await waitFor(async () => await scripts(node) - before >= PAGE, { timeout: 120_000, every: 200, what: "the sweep" })
            // The process trims its own entries only between its sweeps.
            await locks.tryReserve("witness", 1)
            const [ ledger ] = (await node.admin.command("KEYS", "*:ledger")).filter((key) => !/^\{[0-6]\}/.test(key))
            await waitFor(async () => await node.admin.command("EXISTS", ledger ?? "") === 0, { timeout: 120_000, every: 200, what: "the next round" })
            assert.ok(await scripts(node) - before < 2 * PAGE)
        })
    ])
})
