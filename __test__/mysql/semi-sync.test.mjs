// MariaDB waits for a semi-synchronous replica that never comes.
// time limit: 600 s
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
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

/**
 * Lets `wait` queue up behind `hold`, and then stalls a commit that replaces the record by what `change` makes of the waiter's entry.
 * The holder's own release cannot serve: its first swap conflicts, and MariaDB stalls that one too.
 */
async function handOver (t, name, [ hold, wait ], change) {
    const lock = await hold(manager(t, server), name), releaser = server.session()
    atEnd(t, () => releaser.disconnect())
    let isGranted = false
    const granted = wait(manager(t, server), name).then(() => { isGranted = true })
    const record = async () => (await admin.records()).find(({ space, id }) => space === "lock" && id.endsWith(name))
    const waiter = await waitFor(async () => JSON.parse((await record()).body).queue[0], { ...LONG, what: "the waiter's entry" })
    const { id } = await record(), body = JSON.stringify({ v: 1, ...change(waiter) })
    await stall(true)
    const released = releaser.query(`UPDATE ipc_mutex_records SET version = version + 1, body = '${body}' WHERE digest = UNHEX(SHA2('lock/${id}', 256))`)
    try {
        await waitFor(async () => isGranted || (await stalled()).length >= 2, { ...LONG, what: "the commits of the release and of the waiter" })
        assert.equal(isGranted, false)
    }
    finally {
        await stall(false)
        await Promise.all([ granted, released, lock.release().catch(() => {}) ])
    }
}

const exclusive = (locks, name) => locks.lock(name)
const permit = (locks, name) => locks.semaphore(name, { permits: 1 }).lock()
const CALLS = { lock: [ exclusive, exclusive ], share: [ exclusive, (locks, name) => locks.lock(name, { shared: true }) ], permit: [ permit, permit ] }

test("a waiter that can read the release gets no lock before its own commit is confirmed", (t) =>
    handOver(t, "handed", CALLS.lock, (waiter) => ({ held: [], queue: [ waiter ] })))

// A release promotes a waiter that was passed over and has come back.
for (const [ kind, calls ] of Object.entries(CALLS))
    test(`a waiter that another process has promoted gets no ${kind} before a commit of its own is confirmed`, (t) =>
        handOver(t, `promoted-${kind}`, calls, (waiter) => ({ held: [ { ...waiter, turn: undefined } ], queue: [] })))

test("a right that is revoked during a stalled commit grants no lock", async (t) => {
    await admin.query("CREATE USER demoted")
    await admin.query("GRANT SELECT, INSERT, UPDATE, DELETE ON ipc_mutex_records TO demoted")
    const locks = manager(t, server, { connect_timeout: 2 }, { user: "demoted" }), unlogged = server.session()
    t.after(() => unlogged.disconnect())
    await unlogged.query("SET sql_log_bin = 0")
    await waitFor(() => locks.open().then(() => true), LONG)
    await stall(true)
    try {
        const outcomes = Array.from({ length: 20 }, (_, number) => locks.lock(`revoked-${number}`).then(() => "granted", ({ code }) => code))
        await waitFor(async () => (await admin.records()).some(({ id }) => id.startsWith("revoked-")), { ...LONG, what: "the visible commit" })
        await waitFor(async () => (await stalled()).length > 0, { ...LONG, what: "the stalled session" })
        await unlogged.query("REVOKE INSERT, UPDATE ON ipc_mutex_records FROM demoted")
        for (const id of await stalled())
            await admin.query(`KILL ${id}`)
        assert.deepEqual(new Set(await Promise.all(outcomes)), new Set([ "ERR_AUTH" ]))
        await waitFor(() => locks.isLocked("other").then((isLocked) => !isLocked), { ...LONG, what: "a read without the right to write" })
    }
    finally {
        await stall(false)
        await unlogged.query("GRANT INSERT, UPDATE ON ipc_mutex_records TO demoted")
        await locks.close().catch(() => {})
    }
})

/** A manager behind a relay that cuts the connection instead of answering a write of a held lock. */
async function unanswered (t) {
    const proxy = await startProxy(server), lost = { count: 0 }
    atEnd(t, () => proxy.close())
    const locks = manager(t, server, {}, proxy.port)
    await locks.open()
    const replies = new Map()
    proxy.screen((request, connection) => request.includes(Buffer.from('"held"').toString("hex")) && replies.set(connection, ""))
    proxy.translate((reply, connection) => {
        if (!replies.has(connection))
            return
        replies.set(connection, replies.get(connection) + reply.toString("latin1"))
        // The status follows the commit. After an earlier cut, the process could read before the commit, and would rightly write again.
        if (replies.get(connection).includes("read_only")) {
            lost.count++
            connection.reset()
        }
    })
    return { locks, lost }
}

const { timeout } = LONG

for (const [ kind, options ] of Object.entries({ lock: { timeout }, share: { shared: true, timeout }, theft: { steal: true } }))
    test(`a ${kind} whose every write loses its answer is granted by the barrier`, async (t) => {
        const { locks, lost } = await unanswered(t), before = await barriers()
        await locks.lock(`unanswered ${kind}`, options)
        assert.ok(lost.count > 0)
        assert.ok(await barriers() > before)
    })

test("many locks whose every write loses its answer are granted without a second write", async (t) => {
    const { locks } = await unanswered(t), names = Array.from({ length: 50 }, (_, number) => `crowd-${number}`)
    await Promise.all(names.map((name) => locks.lock(name, { timeout })))
    // A holder's token is stored only by a later write.
    const records = (await admin.records()).filter(({ id }) => names.includes(id))
    assert.deepEqual(records.map(({ body }) => JSON.parse(body).held[0].token), names.map(() => undefined))
})

// With slow commits, a second barrier would outlast the try's `connect_timeout`.
for (const [ company, others ] of Object.entries({ "alone": [], "beside a later try": [ "later" ] }))
    test(`a try whose answer is lost costs one barrier, ${company}`, async (t) => {
        const proxy = await startProxy(server), name = `cut-${others.length}`
        atEnd(t, () => proxy.close())
        const locks = manager(t, server, {}, proxy.port)
        await cycle(locks)
        proxy.screen((request) => request.includes(Buffer.from(name).toString("hex")) && proxy.dropReplies())
        const tries = [ locks.tryLock(name) ]
        await waitFor(async () => (await admin.records()).some(({ id }) => id === name), { ...LONG, what: "the commit" })
        tries.push(...others.map((other) => locks.tryLock(other)))
        // This lets the later try line up before the repetition of the first. The other order must cost no more.
        await admin.query("SELECT 1")
        let sent = 0
        const passing = proxy.pass()
        proxy.screen((request) => { sent += request.includes("'sync'") })
        await passing
        assert.ok((await Promise.all(tries)).every((lock) => lock !== null))
        assert.equal(sent, 1)
    })
