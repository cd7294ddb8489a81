// lock_key: which keys a name has, and who excludes whom.
// time limit: 600 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { createRequire } from "node:module"
import { watchLeaks } from "../support/leaks.mjs"
import { Mutex, freshId, opened, rejection } from "../support/world.mjs"
import { manager } from "./managers.mjs"
import { postgres, waitFor } from "./patient.mjs"

const { strToKey } = createRequire(import.meta.url)("../../lib/adapters/advisory-lock/key.js")

watchLeaks()
const server = await postgres(after, { database: "postgres" })
/** They share a 32-bit key. */
const [ A, B ] = [ "order:21203", "order:64020" ]
const keyed = (t, key, more) => manager(t, server, { lock_key: key, ...more })
const queued = () => waitFor(async () => (await server.admin.locks()).some(({ granted }) => !granted), { what: "a waiter" })

test("with 32 bits, a collision gives one warning, a cause for a timeout, and the right isHeld()", async (t) => {
    const warnings = [], note = (warning) => warnings.push(warning)
    process.on("warning", note)
    t.after(() => process.off("warning", note))
    const locks = manager(t, server)
    await locks.withLock(A, async () => {
        assert.deepEqual([ locks.isHeld(A), locks.isHeld(B), await locks.tryLock(B) ], [ true, false, null ])
        await waitFor(async () => /order:21203.*lock_key/.test((await rejection(locks.lock(B, { timeout: 200 }))).cause?.message), { what: "the cause" })
    })
    await locks.withLock([ A, B ], () => assert.ok(locks.isHeld(A) && locks.isHeld(B)))
    assert.ok(!locks.isHeld(A) && !locks.isHeld(B))
    assert.deepEqual(warnings.map(({ code }) => code), [ "IPC_MUTEX_KEY_COLLISION" ])
    assert.match(warnings[0].message, /lock_key=64/)
})

test("the wide key is that of the package advisory-lock for the same name", async (t) => {
    const locks = keyed(t, 64)
    for (const name of [ "foo", "a b/ü%41", "" ]) {
        const same = await opened(t, server.url("same", { pair: strToKey(name).join() }))
        assert.equal(await locks.withLock(name, () => same.tryLock()), null, name)
    }
})

for (const pooler of [ "session", "transaction" ]) {
    test(`pooler=${pooler}: with 64 bits, colliding names are two locks`, async (t) => {
        const locks = keyed(t, 64, { pooler })
        const { held } = await locks.withLock(A, () => locks.withLock(B, () => locks.query()))
        assert.deepEqual(held.map(({ name }) => name), [ A, B ])
        assert.equal(await locks.withLock([ A, B ], async () => (await server.admin.locks()).length), 2)
    })

    test(`pooler=${pooler}: both excludes either kind and is shown once, and a failed try keeps no key`, async (t) => {
        const both = keyed(t, "both", { pooler }), name = freshId()
        for (const other of [ 32, 64, "both" ].map((key) => keyed(t, key)))
            for (const [ holder, rival ] of [ [ both, other ], [ other, both ] ])
                for (const shared of [ false, true ])
                    await holder.withLock(name, { shared }, async () => {
                        const before = (await server.admin.locks()).length
                        assert.equal(await rival.tryLock(name, { shared: !shared }), null)
                        assert.equal((await server.admin.locks()).length, before)
                        assert.equal((await both.query()).held.length, 1)
                    })
        assert.deepEqual(await server.admin.locks(), [])
    })
}

test("with both, the loss of either key ends the hold and frees the other", async (t) => {
    const [ both, wide ] = [ keyed(t, "both"), keyed(t, 64) ]
    for (const isPair of [ false, true ]) {
        // The wait puts the wide key on a session of its own.
        const blocker = await wide.lock("foo"), waiting = both.lock("foo")
        await queued()
        await blocker.release()
        const lock = await waiting
        assert.ok(lock.token > blocker.token)
        await server.admin.terminate((await server.admin.locks()).filter(({ pair }) => pair === isPair).map(({ pid }) => pid))
        await waitFor(async () => lock.signal.aborted && (await server.admin.locks()).length === 0, { what: "the end of both" })
    }
})

test("with both, a waiter that has lost its first key takes it again", async (t) => {
    const blocker = await keyed(t, 64).lock("foo"), waiting = keyed(t, "both").lock("foo")
    await queued()
    await server.admin.terminate((await server.admin.locks()).filter(({ pair }) => !pair).map(({ pid }) => pid))
    await blocker.release()
    assert.equal((await waiting).signal.aborted, false)
    assert.deepEqual((await server.admin.locks()).map(({ pair }) => pair).sort(), [ false, true ])
})

test("with both, a call for several names takes every key, in an order that suits either kind", async (t) => {
    const both = keyed(t, "both"), names = [ A, B, "x", "y", "z" ]
    await both.withLock(names, async (set) => {
        assert.deepEqual([ ...set.names ].sort(), names)
        assert.ok(names.every((name) => both.isHeld(name)))
        assert.equal((await server.admin.locks()).length, 9)
        assert.deepEqual((await both.query()).held.map(({ name }) => name), names)
    })
    for (const other of [ keyed(t, 32), keyed(t, 64) ]) {
        let isInside = false, last = 0n
        const section = async ({ tokens }) => {
            assert.ok(!isInside && tokens.get("x") > last)
            isInside = true
            last = tokens.get("x")
            await server.admin.query("SELECT 1")
            isInside = false
        }
        await Promise.all([ both, other ].map(async (locks) => {
            for (let round = 0; round < 15; round++)
                await locks.withLock(names, section)
        }))
    }
})

test("with both, maxPending counts the calls for one name and for several together", async (t) => {
    const locks = manager(t, server, { lock_key: "both" }, { maxPending: 1 })
    const lock = await locks.lock("x"), waiting = locks.lock("x")
    await assert.rejects(locks.lock([ "x", "y" ]), { code: "ERR_QUEUE_FULL" })
    await lock.release()
    await waiting
})

test("with both, maxPending counts a call for several names that waits for one of the keys", async (t) => {
    const locks = manager(t, server, { lock_key: "both" }, { maxPending: 1 })
    const lock = await locks.lock("x"), waiting = locks.lock([ "x" ])
    await waitFor(async () => (await locks.query()).pending.length > 0)
    await assert.rejects(locks.lock("x", { timeout: 0 }), { code: "ERR_QUEUE_FULL" })
    await lock.release()
    await (await waiting).release()
})

test("wrong values are refused with the right ones", () => {
    for (const [ option, message ] of [ [ "lock_key=16", /32, both or 64/ ], [ "pooler=true", /session or transaction/ ], [ "max_connections=1", /from 2 / ] ])
        assert.throws(() => new Mutex(`rpm+pgsql://localhost/foo?${option}`), { code: "ERR_INVALID_URL", message })
})

for (const pooler of [ "session", "transaction" ])
    test(`pooler=${pooler}: pair with one number is the lock of pg_advisory_lock(bigint)`, async (t) => {
        for (const key of [ 4711n, 0n, -1n, 2n ** 63n - 1n, -(2n ** 63n) ]) {
            const mutex = await opened(t, server.url(freshId(), { pair: String(key), pooler }))
            const call = async (name) => (await server.admin.query(`SELECT ${name}('${key}'::bigint)`))[0][0]
            await call("pg_advisory_lock")
            assert.equal(await mutex.tryLock(), null)
            assert.equal((await mutex.query()).held.length, 1)
            const waiting = mutex.lock()
            await call("pg_advisory_unlock")
            const lock = await waiting
            assert.equal(await call("pg_try_advisory_lock"), "f")
            await lock.release()
        }
    })
