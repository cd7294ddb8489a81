// Each kind of write waits for the synchronous standby, except the deletion of a lock and a swap that loses.
// time limit: 600 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { together } from "../../lib/addon/together.js"
import { records } from "../reservations/sweeping.mjs"
import { PgClient } from "../support/clients/pg.mjs"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { LockManager } from "../support/manager/world.mjs"
import { startProxy } from "../support/proxy.mjs"
import { postgres } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { PATIENT } from "../support/world.mjs"
import { followThroughProxy } from "./standby.mjs"
import { manager, many } from "./world.mjs"

watchLeaks()
const config = [ "track_activity_query_size = 65536" ], LONG = { timeout: 120_000 }
const [ primary, standby ] = await many(2, () => postgres(after, { replicated: true, database: "postgres", mayCreate: true, config }))
const { admin } = primary
await admin.query("ALTER ROLE tester SET synchronous_commit = off")
const replication = await followThroughProxy(primary, standby)
after(() => replication.close())

// The first grant writes the tenure in the background. While the standby is cut off, all later messages would wait behind that commit.
const founder = new LockManager(primary.url("", PATIENT), { table: true })
await founder.withLock("first", () => {})
await founder.close()

/** The part of a message that writes. */
const swapOf = (message) => message.includes("RETURNING key") ? message.split("RETURNING key")[0] : ""
const stalled = async () => (await admin.query("SELECT query FROM pg_stat_activity WHERE wait_event = 'SyncRep'")).map(([ query ]) => swapOf(query))

/** A proxy for one client. `waits()` cuts off the standby when a swap matches all `patterns`, and requires that swap to wait. */
async function watched (t) {
    const proxy = await startProxy(primary)
    atEnd(t, () => proxy.close())
    async function waits (patterns, act) {
        const matches = (swap) => patterns.every((pattern) => pattern.test(swap))
        proxy.screen((request) => matches(swapOf(request.toString())) && replication.freeze())
        let isDone = false
        const acting = act()?.finally(() => { isDone = true })
        try {
            const hopeless = () => isDone && "the call has ended"
            await waitFor(async () => (await stalled()).some(matches), { ...LONG, what: `the commit of ${patterns}`, hopeless })
            assert.equal(isDone, false)
        }
        finally {
            proxy.screen(undefined)
            await replication.pass()
        }
        return await acting
    }
    return { proxy, waits }
}

/** Runs `act` while the standby is cut off. */
async function withoutStandby (act) {
    replication.freeze()
    await act().finally(() => replication.pass())
}

const rawUrl = ({ port }) => primary.url("", { ttl: 3000, grace: 10, connect_timeout: 60 }, { port }).replace(/^[^:]+/, "postgres+table")

/** Reads and swaps records without the rules of locks or reservations. */
const rawClient = (t, proxy) => records(t, rawUrl(proxy))

const CREATE = /SELECT E'\w+\//, UPDATE = /UPDATE \S+ SET .* body = E'/, DELETE = /UPDATE \S+ SET .* body = NULL/
const SHAPES = {
    "singly": { count: 1, patterns: [ CREATE, UPDATE, DELETE ] },
    "in a batch": { count: 4, patterns: Array(3).fill(/; +INSERT .* unnest\(/) },
    "packed": { count: 150, patterns: Array(3).fill(/WITH swapped/) }
}

for (const [ shape, { count, patterns } ] of Object.entries(SHAPES))
    test(`reservations wait when they are created, updated and deleted ${shape}`, async (t) => {
        const { proxy, waits } = await watched(t), { perform } = await rawClient(t, proxy)
        let versions = []
        for (const [ step, body ] of [ "created", "updated", undefined ].entries()) {
            const answers = await waits([ patterns[step] ], () => many(count, (at) => perform({ id: `seat-${count}-${at}`, expect: versions[at], body })))
            assert.ok(answers.every(({ swapped }) => swapped))
            versions = answers.map(({ records: [ record ] }) => record?.version)
        }
    })

test("a mark waits when it is created, raised and cleared", async (t) => {
    const { proxy, waits } = await watched(t), { model } = await rawClient(t, proxy)
    await waits([ /mark\//, CREATE ], () => model.raiseMark("job", 1000))
    await waits([ /mark\//, UPDATE ], () => model.raiseMark("job", 2000))
    await waits([ /mark\//, DELETE ], () => model.clearMark("job"))
})

test("a lock waits when its record is created and updated, but not when it is deleted", async (t) => {
    const { proxy, waits } = await watched(t), locks = manager(t, primary, { ttl: 3000 }, { port: proxy.port })
    const share = () => locks.lock("report", { shared: true })
    const first = await waits([ /lock\//, CREATE ], share), second = await waits([ /lock\//, UPDATE ], share)
    await waits([ /lock\//, UPDATE ], () => first.release())
    await withoutStandby(() => second.release())
})

test("the deletion of several locks does not wait, but the next grant does", async (t) => {
    const { proxy, waits } = await watched(t), locks = manager(t, primary, { ttl: 3000 }, { port: proxy.port })
    for (const length of [ 4, 150 ]) {
        const set = await locks.lock(Array.from({ length }, (_, at) => `set:${at}`))
        await withoutStandby(() => set.release())
    }
    await waits([ /lock\/set:0/, CREATE ], () => locks.lock("set:0"))
})

test("the deletion of a job's lock waits", async (t) => {
    const { proxy, waits } = await watched(t), locks = manager(t, primary, { ttl: 3000 }, { port: proxy.port })
    await waits([ /lock\/nightly/, DELETE ], () => locks.once("nightly", { at: new Date(2020, 0) }, () => {}))
})

test("the deletion of a lock waits if its message also writes a mark", async (t) => {
    const { proxy, waits } = await watched(t), { model } = await rawClient(t, proxy)
    const locks = new LockManager(rawUrl(proxy))
    atEnd(t, () => locks.close())
    const lock = await locks.lock("beside")
    await model.raiseMark("beside", 0)
    await waits([ /lock\/beside/, /mark\/beside/ ], () => together(() => Promise.all([ lock.release(), model.raiseMark("beside", 1000) ])))
})

test("the deletion of a lock waits while an earlier commit is in doubt", async (t) => {
    const { proxy, waits } = await watched(t), { model } = await rawClient(t, proxy)
    const locks = new LockManager(rawUrl(proxy))
    atEnd(t, () => locks.close())
    const lock = await locks.lock("doubted")
    await withoutStandby(async () => {
        const raising = assert.rejects(model.raiseMark("doubted", 1000), { code: "ERR_CONNECT" })
        const cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query LIKE '%mark/doubted%'"
        await waitFor(async () => (await admin.query(cancel)).length > 0, { ...LONG, what: "the commit of the mark" })
        await raising
    })
    await waits([ /lock\/doubted/, /sync\// ], () => lock.release())
})

for (const name of [ "version()", "set_config(text, text, boolean)" ])
    test(`a running process still writes, and waits, after it has lost the right to ${name}`, async (t) => {
        const { proxy, waits } = await watched(t), locks = manager(t, primary, { ttl: 3000, idle_timeout: 0 }, { port: proxy.port })
        const held = await locks.lock("held")
        await admin.query(`REVOKE EXECUTE ON FUNCTION ${name} FROM PUBLIC`)
        try {
            const taken = await waits([ /lock\/taken/, CREATE ], () => locks.lock("taken"))
            await taken.release()
            await held.release()
        }
        finally {
            await admin.query(`GRANT EXECUTE ON FUNCTION ${name} TO PUBLIC`)
        }
    })

test("a spliced record waits", async (t) => {
    const { proxy, waits } = await watched(t), pool = manager(t, primary, { ttl: 3000 }, { port: proxy.port }).semaphore("pool", { permits: 200 })
    const holds = await many(200, () => pool.lock())
    // The first write after a grant adds the token to each new holder.
    await holds.pop().release()
    await waits([ /substr\(/ ], () => holds.pop().release())
})

// A waiter keeps a heartbeat however long its renewals stall, and a holder may not.
test("a heartbeat waits when it is created, renewed and deleted", async (t) => {
    const { proxy, waits } = await watched(t), locks = manager(t, primary, { ttl: 6 }, { port: proxy.port }), cancel = new AbortController()
    await manager(t, primary, { ttl: 3000 }).lock("busy")
    let waiting
    await waits([ /beat\//, CREATE ], () => { waiting = assert.rejects(locks.lock("busy", { signal: cancel.signal })) })
    await waits([ /beat\//, UPDATE ], () => {})
    // After a renewal that has timed out, the deletion shares a batch with the barrier.
    await waits([ /beat\//, /body = NULL|\{NULL,NULL\}'::text\[\]\) w/ ], () => cancel.abort())
    await waiting
})

for (const [ shape, count ] of Object.entries({ "singly": 1, "in a batch": 4 }))
    test(`a swap that loses behind another write does not wait, ${shape}`, async (t) => {
        const { proxy } = await watched(t), { perform } = await rawClient(t, proxy)
        const rival = new PgClient({ host: "127.0.0.1", port: primary.port }, { user: primary.user, database: "postgres" })
        const stored = (await many(count, (at) => perform({ id: `raced-${count}-${at}`, body: "old" }))).map(({ records: [ record ] }) => record)
        await rival.query(`BEGIN; UPDATE ipc_mutex.records SET version = version + 1, body = 'rival' WHERE key LIKE 'reservation/raced-${count}-%'`)
        // On a slow machine, the swap would stop waiting for the row. Its next try has the barrier, which does wait for the standby.
        proxy.screen((request) => request.write(request.toString("latin1").replace("lock_timeout = 500", "lock_timeout = 000"), "latin1"))
        let answers
        replication.freeze()
        const losing = Promise.all(stored.map(({ id, version }) => perform({ id, expect: version, body: "new" }))).then((all) => { answers = all })
        try {
            const blocked = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'transactionid'"
            await waitFor(async () => (await admin.query(blocked)).length > 0, { ...LONG, what: "the wait for the row" })
            await rival.query("COMMIT")
            await waitFor(async () => answers ?? (await stalled()).some((swap) => swap.includes("raced")), { ...LONG, what: "the end of the swap" })
            assert.deepEqual(answers?.map(({ swapped, records: [ { body } ] }) => [ swapped, body ]), stored.map(() => [ false, "rival" ]))
        }
        finally {
            rival.disconnect()
            await replication.pass()
            await losing
        }
    })
