// A primary with a synchronous standby.
// time limit: 300 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { watchLeaks } from "../support/leaks.mjs"
import { postgres } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { manager, many, tokenOf } from "./world.mjs"

watchLeaks()
const [ primary, standby ] = await many(2, () => postgres(after, { replicated: true, database: "postgres", mayCreate: true }))
await primary.admin.query("ALTER ROLE tester SET synchronous_commit = off; ALTER ROLE tester SET client_min_messages = error")
await standby.follow(primary)

test("a standby is refused", async (t) => {
    await assert.rejects(manager(t, standby).open(), { code: "ERR_SERVER", message: /read-only replica/ })
})

test("a grant waits for the standby, also when that wait is cancelled", async (t) => {
    const locks = manager(t, primary, { ttl: 3000 }), cancelled = []
    await locks.open()
    await standby.stop()
    let isGranted = false
    const granted = locks.lock("durable").then(() => { isGranted = true })
    try {
        while (cancelled.length < 3) {
            const [ pid, transaction ] = await waitFor(async () => {
                const rows = await primary.admin.query("SELECT pid, backend_xid FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
                return rows.find(([ , each ]) => !cancelled.includes(each))
            }, { what: "a commit that waits", hopeless: () => isGranted && "the lock was granted" })
            await primary.admin.query(`SELECT pg_cancel_backend(${pid})`)
            cancelled.push(transaction)
        }
        assert.equal(isGranted, false)
    }
    finally {
        await standby.start()
    }
    await granted
})

test("a waiter that can read the release gets no lock before its own commit has reached the standby", async (t) => {
    const [ holder, waiter ] = [ "holder", "waiter" ].map((name) => manager(t, primary, { ttl: 3000, application_name: name }))
    const lock = await holder.lock("handed")
    let isGranted = false
    const granted = waiter.lock("handed").then(() => { isGranted = true })
    await waitFor(async () => (await holder.query()).pending.some(({ name }) => name === "handed"), { what: "the waiter's entry" })
    await standby.stop()
    const released = lock.release()
    const stalled = (name) => `FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND application_name = '${name}' AND query LIKE '%handed%'`
    try {
        await waitFor(async () => {
            // A cancel makes the release visible, although no standby has it.
            await primary.admin.query(`SELECT pg_cancel_backend(pid) ${stalled("holder")}`)
            return (await primary.admin.query(`SELECT pid ${stalled("waiter")}`)).length > 0
        }, { timeout: 60_000, what: "the waiter's commit", hopeless: () => isGranted && "the lock was granted" })
        assert.equal(isGranted, false)
    }
    finally {
        await standby.start()
    }
    await Promise.all([ granted, released ])
})

const exclusive = (locks, name) => locks.lock(name)
const permit = (locks, name) => locks.semaphore(name, { permits: 1 }).lock()
const CALLS = { lock: [ exclusive, exclusive ], share: [ exclusive, (locks, name) => locks.lock(name, { shared: true }) ], permit: [ permit, permit ] }

// A release promotes a waiter that was passed over and has come back.
for (const [ kind, [ hold, wait ] ] of Object.entries(CALLS))
    test(`a waiter that another process has promoted gets no ${kind} before a commit of its own has reached the standby`, async (t) => {
        const name = `promoted-${kind}`, row = `key LIKE 'lock/%${name}'`, { admin } = primary
        const lock = await hold(manager(t, primary, { ttl: 3000 }), name)
        let isGranted = false
        const granted = wait(manager(t, primary, { ttl: 3000, application_name: name }), name).then(() => { isGranted = true })
        const record = async () => JSON.parse((await admin.query(`SELECT body FROM ipc_mutex.records WHERE ${row}`))[0][0])
        const waiter = await waitFor(async () => (await record()).queue[0], { what: "the waiter's entry" })
        await standby.stop()
        try {
            // This commit is visible without the standby, like one whose wait was cancelled.
            const body = JSON.stringify({ v: 1, held: [ { ...waiter, turn: undefined } ], queue: [] })
            await admin.query(`SET LOCAL synchronous_commit = off; UPDATE ipc_mutex.records SET version = version + 1, body = '${body}' WHERE ${row}`)
            const stalled = `SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND application_name = '${name}' AND query LIKE '%${name}%'`
            await waitFor(async () => isGranted || (await admin.query(stalled)).length > 0, { timeout: 60_000, what: "the waiter's commit" })
            assert.equal(isGranted, false)
        }
        finally {
            await standby.start()
            await Promise.all([ granted, lock.release().catch(() => {}) ])
        }
    })

test("a hold survives a failover to the next host", async (t) => {
    const [ locks, other ] = await many(2, () => manager(t, primary, {}, { port: [ standby.port, primary.port ] }))
    const lock = await locks.lock("kept")
    await primary.kill()
    await standby.promote()
    await standby.configure("synchronous_standby_names", "")
    assert.equal(await other.tryLock("kept"), null)
    await lock.release()
    assert.ok(await other.withLock("kept", tokenOf) > lock.token)
})
