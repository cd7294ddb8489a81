// Work that must not grow with the number of holds. It is counted, not timed.
import { test } from "node:test"
import assert from "node:assert/strict"
import { createRequire } from "node:module"
import { scripted } from "./scripted.mjs"

const require = createRequire(import.meta.url)
const { LockManager, Mutex } = require("../../index.js")
const { Hold } = require("../../lib/core/hold.js")
const { Request } = require("../../lib/core/request.js")
const { Line } = require("../../lib/host/line.js")

const SIZE = 100
const names = Array.from({ length: SIZE }, (_, at) => `record-${at}`)

/** Fails if `work` reads a getter more than a few times for each name. */
function assertLinear (t, { prototype }, getter, work) {
    const { mock } = t.mock.getter(prototype, getter)
    names.forEach(work)
    assert.ok(mock.callCount() <= 8 * SIZE, `${getter} was read ${mock.callCount()} times`)
    mock.restore()
}

for (const url of [ "spm:", "mpm:" ])
    test(`${url} the signal of a set does not verify each lock at each read`, async (t) => {
        const locks = new LockManager(url)
        t.after(() => locks.close())
        const set = await locks.lock(names)
        assertLinear(t, Hold, "reason", () => set.signal.throwIfAborted())
        const thief = locks.lock(names[50], { steal: true })
        assert.equal(set.signal.reason.code, "ERR_LOCK_LOST")
        await thief
    })

test("on a server the signal of a set does not verify each lock at each read, and sees an expiry at once", async (t) => {
    const { locks, addon } = await scripted(t)
    const [ set ] = await Promise.all([ locks.lock(names), addon.grant(...names) ])
    assertLinear(t, Hold, "reason", () => set.signal.throwIfAborted())
    addon.expired.add(names[50])
    assert.equal(set.signal.reason.code, "ERR_LOCK_LOST")
})

test("isHeld() skips the holds whose release is under way only once", async (t) => {
    const { locks, addon } = await scripted(t), held = []
    while (held.length < SIZE)
        held.push((await Promise.all([ locks.lock("a", { shared: true }), addon.grant("a") ]))[0])
    assertLinear(t, Hold, "reason", (_, at) => {
        held[at].release()
        assert.equal(locks.isHeld("a"), at < SIZE - 1)
    })
    await addon.confirm("a")
    await Promise.all([ locks.lock("a", { shared: true }), addon.grant("a") ])
    assert.equal(locks.isHeld("a"), true)
})

test("isHeld() follows the names that withLock() takes before and after its first call", async (t) => {
    const locks = new LockManager("spm:")
    t.after(() => locks.close())
    await locks.open()
    for (let round = 0; round < 2; round++) {
        const calls = names.map((name) => locks.withLock(name, () => {}))
        assert.ok(names.every((name) => locks.isHeld(name)))
        await Promise.all(calls)
        assert.ok(!names.some((name) => locks.isHeld(name)))
    }
})

test("isHeld() and once() do not visit the terms of other names", async (t) => {
    const locks = new LockManager("spm:")
    t.after(() => locks.shutdown())
    await Promise.all(names.map((name) => new Promise((leads) => {
        locks.lead(name, (term) => new Promise((end) => {
            term.signal.addEventListener("abort", end)
            leads()
        }))
    })))
    assertLinear(t, Hold, "name", (name) => assert.equal(locks.isHeld(name), true))
    const { mock } = t.mock.getter(Hold.prototype, "name")
    for (const name of names)
        await locks.once(`job-${name}`, { every: 60_000 }, () => {})
    assert.ok(mock.callCount() <= 8 * SIZE, `name was read ${mock.callCount()} times`)
})

test("release() ahead of the grants skips each request only once", async (t) => {
    const mutex = new Mutex("spm:growth")
    await mutex.open()
    t.after(() => mutex.close())
    const writer = await mutex.lock()
    const calls = names.map(() => mutex.acquire({ shared: true }))
    assertLinear(t, Request, "isReleasable", () => calls.push(mutex.release()))
    await Promise.all([ writer.release(), ...calls ])
    assert.equal(mutex.isHeld(), false)
})

test("emptying the line of unreleased holds moves each hold once at most, on average", () => {
    const line = new Line(), size = 50_000, { splice } = Array.prototype
    for (let item = 0; item < size; item++)
        line.push(item)
    let moved = 0
    Array.prototype.splice = function (start, count) {
        moved += this.length - start - count
        return splice.call(this, start, count)
    }
    try {
        for (let item = 0; item < size; item++)
            assert.equal(line.shift(), item)
    }
    finally {
        Array.prototype.splice = splice
    }
    assert.ok(moved <= size, `${moved} moves`)
})
