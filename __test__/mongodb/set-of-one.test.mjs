// A replica set of one member, as in Docker Compose or a test suite.
// time limit: 900 s
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { run } from "../cli/programs.mjs"
import { fewest } from "../support/fewest.mjs"
import { relayed } from "../servers/idle.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { mongodb } from "../support/servers.mjs"
import { COLLECTION } from "../support/servers/mongodb.mjs"
import { waitFor } from "../support/waiting.mjs"
import { checkHoldAfterReset } from "../table/reset.mjs"
import { HOUR, LONG, cycle, manager } from "./managers.mjs"

watchLeaks({ grace: 120_000 })
const server = await mongodb(after, { nodes: 1, password: true }), { admin } = server
const PERIOD = { at: new Date(1000) }

const clock = () => waitFor(async () => (await admin.documents({ _id: "clock" }))[0], { ...LONG, what: "the clock" })

/** A manager on a prepared collection. `sent(text)` counts its requests that contain the text. */
async function watched (t, where) {
    const { locks, proxy } = await relayed(t, server, (port) => manager(t, server, { directConnection: true, idle_timeout: 0 }, { ...where, port }))
    const requests = []
    await clock()
    proxy.screen((bytes) => void requests.push(bytes))
    return { locks, sent: (text) => requests.filter((bytes) => bytes.includes(text)).length }
}

test("a write proves the primary's office, because a linearizable read waits for the journal's timer", async (t) => {
    const { locks, sent } = await watched(t)
    assert.equal((await locks.once("job", PERIOD, () => {})).ran, true)
    await locks.tryReserve("seat", HOUR, { owner: "Ada" })
    const before = await clock()
    assert.deepEqual([ await locks.lastPeriod("job"), (await locks.reservation("seat")).owner ], [ PERIOD.at, "Ada" ])
    assert.equal(await locks.tryReserve("seat", HOUR), null)
    assert.equal(sent("linearizable"), 0)
    assert.ok((await clock()).reads - before.reads >= 3)
})

test("reads go on with a full disk", async (t) => {
    const { locks } = await watched(t)
    await locks.once("full", PERIOD, () => {})
    const fail = (mode) => admin.command({ configureFailPoint: "failCommand", mode, data: { failCommands: [ "update" ], errorCode: 14031 } }, "admin")
    await fail("alwaysOn")
    assert.deepEqual(await locks.lastPeriod("full").finally(() => fail("off")), PERIOD.at)
})

test("a read is linearizable if that write is refused, or changes nothing", async (t) => {
    await admin.command({ createUser: "reader", pwd: server.password, roles: [ "read" ] })
    const writer = await watched(t), reader = await watched(t, { user: "reader" })
    await writer.locks.once("marked", PERIOD, () => {})
    assert.deepEqual([ await reader.locks.lastPeriod("marked"), reader.sent("linearizable") ], [ PERIOD.at, 1 ])
    await admin.command({ delete: COLLECTION, deletes: [ { q: { _id: "clock" }, limit: 1 } ] })
    assert.deepEqual([ await writer.locks.lastPeriod("marked"), writer.sent("linearizable") ], [ PERIOD.at, 1 ])
})

test("in a slow queue, a holder does not reread its record", async (t) => {
    const { locks, sent } = await watched(t), behind = await watched(t), first = manager(t, server)
    const polls = (sent, count, before = sent("lock/slow")) => waitFor(() => sent("lock/slow") >= before + count, { ...LONG, what: "polls" })
    assert.equal(await fewest(1, async () => {
        const hold = await first.lock("slow")
        const reads = locks.withLock("slow", async () => {
            const before = sent("lock/slow")
            await polls(behind.sent, 4)
            return sent("lock/slow") - before
        })
        await polls(sent, 35)
        const last = cycle(behind.locks, "slow")
        await polls(behind.sent, 4)
        await hold.release()
        return (await Promise.all([ reads, last ]))[0]
    }), 0)
})

test("a crontab line with the application's readPreference is silent", async (t) => {
    const url = server.uri({ readPreference: "primaryPreferred", connect_timeout: 60, ttl: 600 })
    const { code, stdout, stderr } = await run(t, "ipc-mutex", [ "exec", "--once-every", "1d", "--name", "cron", url, "--", "echo", "ran" ])
    assert.deepEqual([ code, stdout, stderr ], [ 0, "ran\n", "" ])
})

test("a lock that is taken after the database was dropped lasts", (t) => {
    const heartbeat = async () => (await admin.documents({ space: "beat" }))[0]?.version
    return checkHoldAfterReset(t, (parameters) => manager(t, server, parameters), heartbeat,
        () => clock().then(() => admin.command({ dropDatabase: 1 })), 6)
})
