// MariaDB waits for a semi-synchronous replica that never comes.
// time limit: 600 s
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { mysql } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { cycle, failure, manager } from "./managers.mjs"

watchLeaks()
const config = [ "--log-bin=log", "--server-id=1", "--rpl-semi-sync-master-timeout=100000000", "--rpl-semi-sync-master-wait-point=AFTER_COMMIT" ]
const server = await mysql(after, { software: "mariadb", config }), { admin } = server
const LONG = { timeout: 120_000, every: 50 }

const stall = (isOn) => admin.query(`SET GLOBAL rpl_semi_sync_master_enabled = ${isOn}`)
const stalled = async () => (await admin.query("SELECT id FROM information_schema.processlist WHERE state LIKE '%semi-sync%'")).flat()
const barriers = async () => (await admin.query("SELECT 1 FROM ipc_mutex_records WHERE space = 'sync'")).length

test("healthy calls write no barrier", async (t) => {
    await cycle(manager(t, server))
    assert.equal(await barriers(), 0)
})

test("a commit that is visible but unconfirmed grants no lock, and sessions do not pile up", async (t) => {
    const locks = manager(t, server, { connect_timeout: 2 })
    await waitFor(() => locks.open().then(() => true), LONG)
    await stall(true)
    let isGranted = false
    const waiting = locks.lock("order").then(() => { isGranted = true })
    try {
        await waitFor(async () => (await admin.records()).some(({ id }) => id === "order"), { ...LONG, what: "the visible commit" })
        const namesReplica = ({ message }) => /standby or replica/.test(message)
        await waitFor(() => isGranted || locks.tryReserve("seat", 600_000).then((seat) => assert.equal(seat, null), namesReplica), LONG)
        const sessions = await stalled()
        assert.equal(isGranted, false)
        assert.ok(sessions.length <= 2, "at most one session for work, and one for renewals")

        // This ends the wait, but no replica has the commit.
        for (const id of sessions)
            await admin.query(`KILL ${id}`)
        await waitFor(async () => isGranted || await barriers() > 0, { ...LONG, what: "the barrier" })
        await failure(locks.tryLock("other"))
        assert.equal(isGranted, false)
    }
    finally {
        await stall(false)
    }
    await waiting
    assert.equal(await manager(t, server).tryLock("order"), null)
    // On a slow machine, the release can outlast the short limit.
    await locks.close().catch((error) => assert.equal(error.code, "ERR_CONNECT"))
})

test("a waiter that can read the release gets no lock before its own commit is confirmed", async (t) => {
    const holder = manager(t, server), lock = await holder.lock("handed")
    let isGranted = false
    const granted = manager(t, server).lock("handed").then(() => { isGranted = true })
    await waitFor(async () => (await holder.query()).pending.some(({ name }) => name === "handed"), { ...LONG, what: "the waiter's entry" })
    await stall(true)
    const released = lock.release()
    try {
        await waitFor(async () => isGranted || (await stalled()).length >= 2, { ...LONG, what: "the commits of the release and of the claim" })
        assert.equal(isGranted, false)
    }
    finally {
        await stall(false)
    }
    await Promise.all([ granted, released ])
})
