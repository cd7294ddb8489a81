// The short form of `npm run torture -- --packets`: each fault once, with a fixed seed, and only the checks that hold on any machine, however slow.
// runs alone
import { describe, test } from "node:test"
import assert from "node:assert/strict"
import { spawnSync } from "node:child_process"
import { root } from "../../scripts/cargo.mjs"
import { onHosts } from "../support/hosts.mjs"
import { redis } from "../support/servers.mjs"
import { packetFaultsOf } from "./packet-faults.mjs"
import { LockManager } from "./product.mjs"
import { torture } from "./torture.mjs"
import { Watcher } from "./watcher.mjs"

const SEED = 20_240_601

describe("clients on a network that drops packets", { concurrency: true }, () => {
    for (const target of [ "redis", "pgsql" ])
        test(`${target}: no two hold, and nothing stays blocked`, onHosts, async (t) => {
            const { violations, counts, faults } = await torture({ target, seed: SEED, minutes: 0, packets: true, timed: false, longest: 2000 })
            t.diagnostic(`${target}: ${JSON.stringify(counts)}`)
            assert.deepEqual(violations, [])
            assert.deepEqual([ ...faults.keys() ].sort(), Object.keys(packetFaultsOf(target, "")).sort())
            assert.ok(counts.grants > 0, "nobody was granted anything")
            assert.ok("lockBlockedMs" in counts && "permitBlockedMs" in counts, "the watcher waited for nothing")
        })

    test("the watcher reports a late lock, a late permit and a reservation that is back", async (t) => {
        const server = await redis(t), url = server.url(""), locks = new LockManager(url)
        await locks.tryReserve("back", 3_600_000)
        await locks.tryReserve("unanswered", 3_600_000)
        await locks.close()
        const watcher = new Watcher(url, { target: "redis", timed: true }), longAgo = Promise.resolve(performance.now() - 19_000)
        watcher.awaitGrant("lock", { id: "a" }, longAgo)
        watcher.awaitGrant("permit", { id: "b", permits: 2 }, longAgo)
        watcher.awaitNoReservation("back", true)
        watcher.awaitNoReservation("unanswered", false)
        watcher.awaitNoReservation("free", true)
        const { violations } = await watcher.finish()
        assert.deepEqual(violations.map((text) => /^.*(was blocked|came back)/.exec(text)?.[0]).sort(),
            [ "lock \"a\" was blocked", "permit \"b\" was blocked", "reservation \"back\" came back" ])
    })
})

test("--packets refuses what it does not support, and says why", () => {
    for (const [ args, reason ] of [
        [ [ "sentinel" ], /--packets has no target sentinel: expected redis, pgsql/ ],
        [ [ "redis", "--lies" ], /--packets cannot be combined with --lies/ ],
        [ [ "redis", "--fault", "stands still" ], /--packets has no fault "stands still" on redis: expected .*a black hole/ ],
        [ [ "redis", "--minutes", "600" ], /at most 30 minutes/ ]
    ]) {
        const { status, stderr } = spawnSync(process.execPath, [ "scripts/torture.mjs", "--packets", ...args ], { cwd: root, encoding: "utf8" })
        assert.match(stderr, reason)
        assert.equal(status, 2)
    }
})
