// Recorded jobs on advisory locks, for a role whose limit of connections is the URL's cap.
// time limit: 600 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { LockManager } from "../../index.mjs"
import { steerClock } from "../schedules/clock.mjs"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { waitFor } from "../support/waiting.mjs"
import { manager } from "./managers.mjs"
import { postgres } from "./patient.mjs"

watchLeaks()
const server = await postgres(after, { database: "postgres", marks: true, mayCreate: true })

/** Idle connections stay, so only giving one up can make room. */
async function limitedTo (t, limit) {
    await waitFor(async () => (await server.admin.query(`SELECT 1 FROM pg_stat_activity WHERE usename = '${server.user}'`)).length === 0)
    await server.admin.query(`ALTER ROLE "${server.user}" CONNECTION LIMIT ${limit}`)
    return manager(t, server, { max_connections: limit, idle_timeout: 0 })
}

for (const limit of [ 3, 2 ])
    test(`with ${limit} connections, a job runs although the records have connected first`, async (t) => {
        const locks = await limitedTo(t, limit), name = `job-${limit}`
        await locks.tryReserve(name, 600_000)
        assert.deepEqual(await locks.once(name, { at: new Date(1000), record: true }, () => 1), { ran: true, value: 1 })
        if (limit === 3)
            await waitFor(async () => (await locks.lastRun(name)).state === "succeeded")
    })

test("with 3 connections, a schedule runs", async (t) => {
    const locks = await limitedTo(t, 3), clock = steerClock(t, "2030-03-01T12:00Z"), seen = []
    const call = locks.schedule("nightly", { cron: "0 3 * * *", onError: (error) => seen.push(error) }, (run) => seen.push(run.period))
    clock.now += 86_400_000
    await waitFor(() => seen.length > 0, { timeout: 180_000 })
    await Promise.all([ locks.shutdown(), call ])
    assert.deepEqual(seen, [ new Date("2030-03-02T03:00Z") ])
})

for (const order of [ [ "reserve", "lock" ], [ "lock", "reserve" ] ])
    test(`reservations use the connections of a table manager with the same URL: ${order.join(", then ")}`, async (t) => {
        await limitedTo(t, 10)
        const url = server.url("", { idle_timeout: 0 }), advisory = new LockManager(url), table = new LockManager(url, { table: true })
        atEnd(t, () => Promise.all([ advisory.close(), table.close() ]))
        const steps = { reserve: () => advisory.tryReserve(order.join(), 600_000), lock: () => table.withLock("a", () => {}) }
        for (const step of order)
            await steps[step]()
        const sessions = await server.admin.query(`SELECT 1 FROM pg_stat_activity WHERE usename = '${server.user}'`)
        assert.ok(sessions.length <= 2, `${sessions.length} sessions`)
    })
