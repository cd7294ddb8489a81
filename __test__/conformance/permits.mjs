// Semaphores.
import { test } from "node:test"
import assert from "node:assert/strict"
import { once } from "node:events"
import { Worker } from "node:worker_threads"
import { startChild } from "../support/children.mjs"
import { atEnd } from "../support/ending.mjs"
import { check, History } from "../support/history.mjs"
import { scaled } from "../support/scale.mjs"
import { waitFor } from "../support/waiting.mjs"
import { PATIENT, ended, freshId, idle, managerOf, rejection, waiting, watch } from "../support/world.mjs"

const script = new URL("./permit-user.mjs", import.meta.url)

/** Starts permit-user.mjs. `done` resolves to its message. */
async function user (t, world, options) {
    if (world.processes) {
        const child = await startChild(t, script, [ JSON.stringify(options) ])
        return { done: () => child.message("done", { timeout: 400_000 }), kill: () => child.kill() }
    }
    const worker = new Worker(script, { workerData: options }), message = once(worker, "message")
    atEnd(t, () => worker.terminate())
    return { done: async () => (await message)[0], kill: () => worker.terminate() }
}

const weights = (infos) => infos.map(({ weight }) => weight)

function factories (world) {
    const manager = (t, params, options) => managerOf(t, world, options, params)

    /** One semaphore through several managers. Different parameters give each its own connections and local queue, so that the server decides. */
    function clients (t, ...limits) {
        const name = freshId()
        return limits.map((permits, at) => manager(t, { connect_timeout: PATIENT.connect_timeout + at }).semaphore(name, { permits }))
    }

    return { manager, clients }
}

/** @param {import("../support/world.mjs").World} world */
export function permits (world) {
    const { manager, clients } = factories(world)

    if (world.semaphores === false) {
        test("a request for permits is refused with the reason", async (t) => {
            const [ semaphore ] = clients(t, 2)
            await assert.rejects(semaphore.lock(), { code: "ERR_SERVER", message: /semaphores do not work with/ })
            await assert.rejects(semaphore.tryLock(), { code: "ERR_SERVER" })
        })
        return
    }

    test("token: false takes permits without a token", async (t) => {
        const semaphore = manager(t).semaphore(freshId(), { permits: 2 })
        const held = [ await semaphore.lock({ token: false }), await semaphore.tryLock({ token: false }) ]
        assert.equal(await semaphore.tryLock({ token: false }), null)
        const next = semaphore.withLock({ token: false }, (lock) => lock)
        await Promise.all(held.map((lock) => lock.release()))
        assert.deepEqual([ ...held, await next ].map(({ token }) => token), [ undefined, undefined, undefined ])
    })

    test("permits are granted up to the limit, each hold with its own token", async (t) => {
        const [ a, b ] = clients(t, 5, 5)
        const holds = [ await a.lock({ weight: 2 }), await b.lock() ]
        assert.equal(await b.tryLock({ weight: 3 }), null)
        holds.push(...await Promise.all([ a.tryLock(), a.tryLock() ]))
        assert.deepEqual([ await a.tryLock(), await b.tryLock() ], [ null, null ])
        assert.equal(new Set(holds.map(({ token }) => token)).size, 4)
        assert.deepEqual([ holds[0].name, holds[0].mode ], [ a.name, "shared" ])
        const { held, pending } = await b.query()
        assert.deepEqual([ weights(held).sort(), pending ], [ [ 1, 1, 1, 2 ], [] ])
        assert.ok(held.every(({ mode, permits, pid }) => mode === "shared" && permits === 5 && pid === process.pid))
        await Promise.all(holds.map((hold) => hold.release()))
        assert.equal(await b.withLock({ weight: 5 }, () => a.tryLock()), null)
        await idle(a)
    })

    test("a heavy request for permits holds back lighter ones", async (t) => {
        const [ a, b, c ] = clients(t, 3, 3, 3)
        const first = await a.lock(), heavy = b.lock({ weight: 3 })
        await waiting(a, 1)
        assert.equal(await c.tryLock(), null)
        const light = watch(c.lock())
        await waiting(a, 2)
        assert.equal((await b.query()).pending[0].weight, 3)
        await first.release()
        const all = await heavy
        assert.deepEqual([ weights((await a.query()).held), light.settled ], [ [ 3 ], false ])
        await all.release()
        await (await light.promise).release()
    })

    test("freed permits let in all waiters that fit, beside a holder that stays", async (t) => {
        const [ a, b ] = clients(t, 3, 3)
        const leaving = await a.lock({ weight: 2 })
        await a.lock()
        const [ one, two, three ] = [ b.lock(), b.lock(), b.lock() ]
        await waiting(b, 3)
        await leaving.release()
        await Promise.all([ one, two ])
        await waiting(b, 1)
        await (await one).release()
        await three
        assert.deepEqual(weights((await a.query()).held), [ 1, 1, 1 ])
    })

    test("calls for permits are served in their order", async (t) => {
        const [ a, b ] = clients(t, 5, 5)
        const all = await a.lock({ weight: 5 })
        const calls = [ 2, 1, 1, 3, 1, 5, 2, 1 ].map((weight) => b.withLock({ weight }, ({ token }) => token))
        await waiting(b, calls.length)
        await all.release()
        const tokens = await Promise.all(calls)
        assert.deepEqual(tokens, [ ...new Set(tokens) ].sort((x, y) => Number(x - y)))
    })

    test("a waiter for permits that gives up lets the next one in", async (t) => {
        const [ a, b, c ] = clients(t, 3, 3, 3), controller = new AbortController()
        await a.lock()
        const heavy = rejection(b.lock({ weight: 3, signal: controller.signal }))
        await waiting(a, 1)
        const light = c.lock({ weight: 2 })
        await waiting(a, 2)
        controller.abort()
        assert.equal(await heavy, controller.signal.reason)
        await light
        await assert.rejects(b.withLock({ timeout: 20 }, assert.fail), { code: "ERR_TIMEOUT" })
        await waiting(a, 0)
    })

    test("a try gets the permits of a release that is under way", async (t) => {
        const [ a ] = clients(t, 2)
        await a.lock()
        const [ , next ] = await Promise.all([ (await a.lock()).release(), a.tryLock() ])
        assert.notEqual(next, null)
    })

    test("each request for permits is judged by its own limit", async (t) => {
        const [ small, large ] = clients(t, 2, 4)
        await small.lock({ weight: 2 })
        await large.lock()
        assert.equal(await small.tryLock(), null)
        assert.notEqual(await large.tryLock(), null)
        assert.equal(await large.tryLock(), null)
    })

    test("permits are independent of the lock with their name, and end with their manager", async (t) => {
        const locks = manager(t), other = manager(t), name = `${freshId()} ä/{x}`, semaphore = locks.semaphore(name, { permits: 1000 })
        await other.lock(name)
        const hold = await semaphore.lock({ weight: 1000 })
        const listed = (await locks.query()).held.filter((info) => info.name === name && info.semaphore)
        assert.deepEqual(weights(listed), [ 1000 ])
        const pending = rejection(semaphore.lock())
        await locks.close()
        assert.deepEqual([ hold.signal.reason.code, (await pending).code ], [ "ERR_CLOSED", "ERR_CLOSED" ])
        await other.semaphore(name, { permits: 1 }).lock()
    })
}

/** @param {import("../support/world.mjs").World} world */
export function permitsUnderStress (world) {
    const { manager, clients } = factories(world)

    if (world.isolated || world.semaphores === false)
        return

    if (world.model === "rpm")
        test("lost permits abort the signal, and go to the next waiter", async (t) => {
            const [ next ] = clients(t, 2)
            const brief = manager(t, { max_hold: 1 }).semaphore(next.name, { permits: 2 })
            await assert.rejects(brief.withLock({ rejectOnLoss: true }, ({ signal }) => once(signal, "abort")), { code: "ERR_LOCK_LOST" })
            await next.lock({ weight: 2 })
        })

    test("the permits of a killed holder return, beside a holder that stays", async (t) => {
        const [ a ] = clients(t, 3)
        const staying = await a.lock()
        const victim = await user(t, world, { url: world.url("", { ttl: 10 }), name: a.name, permits: 3, weight: 2 })
        await victim.done()
        const next = watch(a.lock({ weight: 2 }))
        await waitFor(async () => next.settled || (await a.query()).pending.length === 1)
        await victim.kill()
        ended(Infinity)
        await next.promise
        assert.equal(staying.signal.aborted, false)
    })

    test("under contention, permits reach the limit and never pass it", async (t) => {
        const [ a, b ] = clients(t, 5, 5), { name } = a, rounds = world.model === "rpm" ? scaled(8, 15) : scaled(30, 60)
        // Beside this hold, each grant of weight 3 fills the semaphore, however slow the machine is.
        const history = new History()
        history.ask(name, "first", { mode: "shared", weight: 2 })
        const first = await a.lock({ weight: 2 })
        history.grant(name, "first", { token: first.token })
        const results = await Promise.all([ "p0", "p1", "p2" ].map(async (owner) =>
            (await user(t, world, { url: world.url(""), name, permits: 5, rounds, owner })).done()))
        history.release(name, "first")
        await first.release()
        results.forEach(({ end }) => ended(end))
        const seen = check([ history, ...results.map((each) => History.from(each.history)) ], { order: "none", tokens: true, permits: 5, filled: true })
        assert.equal(seen.grants + seen.cancelled, 9 * rounds + 1)
        await b.lock({ weight: 5 })
    })
}
