// A sharded cluster, reached through mongos.
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { mongodb } from "../support/servers.mjs"
import { HOUR, manager, names } from "./managers.mjs"
import { workThrough } from "./workload.mjs"

watchLeaks({ grace: 120_000 })
const server = await mongodb(after, { mongos: true, password: true })

test("each name of racing batches has one holder, and one reservation", async (t) => {
    const both = [ manager(t, server), manager(t, server) ]
    for (const take of [ (locks, name) => locks.tryLock(name), (locks, name) => locks.tryReserve(name, HOUR) ]) {
        const taken = await Promise.all(names(30).flatMap((name) => both.map((locks) => take(locks, name))))
        assert.deepEqual(taken.filter(Boolean).map(({ name }) => name), names(30))
    }
    assert.equal((await manager(t, server).query()).held.length, 30)
})

test("locks and jobs go on after mongos was killed, and a hold lasts", async (t) => {
    const both = [ manager(t, server), manager(t, server) ], hold = await both[0].lock("kept")
    await workThrough(both, () => server.router.kill().then(() => server.start()))
    assert.equal(await both[1].tryLock("kept"), null)
    await hold.release()
})
