// A function that cannot read its token costs no commit, and whoever else can see that token gets one.
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { subscribe, unsubscribe } from "node:diagnostics_channel"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { Mutex, freshId } from "../support/world.mjs"
import { manager } from "./managers.mjs"
import { pgbouncer, postgres, waitFor } from "./patient.mjs"

watchLeaks()
const server = await postgres(after, { database: "postgres", config: [ "autovacuum = off" ] })
const tokenOf = ({ token }) => token

/** How many transaction ids the server gives out during `work`. */
async function idsUsed (work) {
    const nextId = async () => Number((await server.admin.query("SELECT txid_snapshot_xmax(txid_current_snapshot())"))[0][0])
    const before = await nextId()
    await work()
    return await nextId() - before
}

function assertGrowing (tokens) {
    assert.ok(tokens.every((token, at) => typeof token === "bigint" && (at === 0 || token > tokens[at - 1])), tokens.map(String).join(" "))
}

async function opened (t, Class = Mutex) {
    const mutex = new Class(server.url(freshId()))
    await mutex.open()
    atEnd(t, () => mutex.close())
    return mutex
}

test("an arrow function without parameters uses no transaction id, with any kind of lock", async (t) => {
    const [ locks, wide, other ] = [ manager(t, server), manager(t, server, { lock_key: "both" }), manager(t, server) ]
    const mutex = await opened(t), name = freshId()
    assert.equal(await idsUsed(async () => {
        for (const each of [ locks, wide ]) {
            await each.withLock(name, () => {})
            await each.withLock(name, { timeout: 60_000, maxHold: 60_000, rejectOnLoss: true }, async () => {})
            await each.withLock(name, { shared: true }, () => each.withLock(name, { shared: true }, () => {}))
            await each.withLock([ name, freshId() ], () => {})
            await each.request(name, () => {})
        }
        await locks.semaphore(name, { permits: 2 }).withLock(() => {})
        await mutex.withLock(() => {})
        const held = await other.lock(name, { token: false }), waiting = locks.withLock(name, () => {})
        await waitFor(async () => (await server.admin.locks()).some((lock) => !lock.granted), { what: "a waiter" })
        await held.release()
        await waiting
    }), 0)
})

test("every other function gets its token", async (t) => {
    const locks = manager(t, server), name = freshId(), tokens = []
    const readers = [
        async (lock) => lock.token,
        (...all) => all[0].token,
        ({ token } = {}) => token,
        ({ async () { return arguments[0].token } }).async,
        tokenOf.bind(undefined),
        new Proxy(() => {}, { apply: (_target, _this, [ lock ]) => lock.token }),
        Object.defineProperties((lock) => lock.token, { length: { value: 0 }, toString: { value: () => "() => {}" } })
    ]
    for (const reader of readers)
        tokens.push(await locks.withLock(name, reader))
    assertGrowing(tokens)
    assert.ok(await idsUsed(() => locks.withLock(name, { token: true }, () => {})) > 0)
})

test("listeners, tracing subscribers, nested calls and subclasses see the token of a function that cannot", async (t) => {
    const name = freshId(), tokens = [], note = ({ token }) => { tokens.push(token) }
    await manager(t, server).on("acquire", note).withLock(name, () => {})
    await waitFor(() => tokens.length === 1)

    subscribe("tracing:ipc-mutex:hold:start", note)
    await manager(t, server).withLock(name, () => {})
    await waitFor(() => tokens.length === 2)
    unsubscribe("tracing:ipc-mutex:hold:start", note)

    const reentrant = manager(t, server, {}, { reentrant: true })
    await reentrant.withLock(name, () => reentrant.withLock(name, note))

    const noting = (Class) => class extends Class {
        async lock (...given) {
            const lock = await super.lock(...given)
            note(lock)
            return lock
        }
    }
    const locks = new (noting(Mutex.LockManager))(server.url(""))
    atEnd(t, () => locks.close())
    await locks.withLock(name, () => {})
    await (await opened(t, noting(Mutex))).withLock(() => {})
    assert.equal(tokens.length, 5)
    assertGrowing(tokens)
})

for (const width of [ "32", "both" ]) {
    test(`queries of the holder's process show one token, between those of the holders before and after: lock_key=${width}`, async (t) => {
        const [ locks, other ] = [ manager(t, server, { lock_key: width }), manager(t, server, { lock_key: width }) ]
        for (const names of [ freshId(), [ freshId(), freshId() ] ]) {
            const [ name ] = [ names ].flat()
            const listed = async () => (await locks.query()).held.find((hold) => hold.name === name)
            const before = await other.withLock(name, tokenOf)
            const seen = await locks.withLock(names, async () => [ ...await Promise.all([ locks.leader(name), listed() ]), await locks.leader(name) ])
            assert.equal(new Set(seen.map(tokenOf)).size, 1)
            assertGrowing([ before, seen[0].token, await other.withLock(name, tokenOf) ])
        }
    })
}

test("a query shows the tokens of a mutex, of readers and of permits", async (t) => {
    const locks = manager(t, server), mutex = await opened(t), name = freshId(), semaphore = locks.semaphore(name, { permits: 2 })
    const snapshots = [
        await mutex.withLock(() => mutex.query()),
        await locks.withLock(name, { shared: true }, () => locks.withLock(name, { shared: true }, () => locks.query())),
        await semaphore.withLock(() => semaphore.withLock(() => semaphore.query()))
    ]
    assert.deepEqual(snapshots.map(({ held }) => held.length), [ 1, 2, 2 ])
    assertGrowing(snapshots.flatMap(({ held }) => held.map(tokenOf).sort((one, other) => Number(one - other))))
})

test("a query draws no token for another lock, nor for a call with token: false", async (t) => {
    const locks = manager(t, server), name = freshId()
    assert.equal(await idsUsed(async () => {
        assert.equal(await locks.withLock(name, () => locks.leader(freshId())), null)
        assert.equal((await locks.withLock(name, { token: false }, () => locks.leader(name))).token, undefined)
    }), 0)
})

test("a primary that has lost its synchronous standby runs no function, and still answers queries", async (t) => {
    const stalling = await postgres(t, { password: true, config: [ "synchronous_standby_names = 'away'", "wal_level = replica", "max_wal_senders = 1" ] })
    const locks = manager(t, stalling), name = freshId()
    let hasRun = false
    const call = locks.withLock(name, () => { hasRun = true })
    await waitFor(async () => (await stalling.admin.query("SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep'")).length > 0, { what: "a commit" })
    assert.deepEqual([ await locks.isLocked(name), hasRun ], [ true, false ])
    await stalling.configure("synchronous_standby_names", "")
    await call
    assert.equal(hasRun, true)
})

test("a hold that begins during a query draws its token", async (t) => {
    const locks = manager(t, server), call = () => locks.withLock(freshId(), () => {})
    // The query is for another name, and so draws nothing itself.
    await waitFor(async () => await idsUsed(() => Promise.all([ locks.isLocked(freshId()), call() ])) > 0, { what: "a call that draws its token" })
    assert.equal(await idsUsed(call), 0)
})

test("behind a transaction pooler, every call draws its token, which tests the pool", async (t) => {
    const locks = manager(t, await pgbouncer(t, server), { pooler: "transaction" })
    assert.ok(await idsUsed(() => locks.withLock(freshId(), () => {})) > 0)
})
