// Reservations of several names: what no store can change, and what only Redis adds.
import { test } from "node:test"
import assert from "node:assert/strict"
import diagnostics from "node:diagnostics_channel"
import { REAL_TIME } from "../../lib/host/clock.js"
import { RpmModel } from "../../lib/models/server/rpm.js"
import { createServer } from "../../lib/testing/index.mjs"
import { MutexError } from "../../index.mjs"
import { worldOf } from "../jobs/world.mjs"
import { LEDGER, VOLATILE, configure } from "../redis/evicting.mjs"
import { manager, watch } from "../support/manager/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { redis } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { checkHolds, checkRound } from "./cart-history.mjs"
import { beforeWrite, row, seatMap } from "./carts.mjs"

watchLeaks()
const HOUR = 3_600_000, spm = { url: (id) => `spm:${id}` }

/** Two managers of a test server whose clock stands still, so that no unfinished call is given up for its age. */
function frozen (t) {
    t.mock.timers.enable({ apis: [ "setTimeout", "Date" ] })
    const server = createServer({ fakeTimers: true }), managers = [ 0, 1 ].map(() => manager(t, { url: () => server.url }))
    t.after(() => server.close())
    return [ ...managers, server ]
}

/** Stops the real clock that limits a call's patience. Resolves when a call has paused twice to ask again. */
function asksAgain (t) {
    const now = REAL_TIME.now(), { mock } = t.mock.method(REAL_TIME, "setTimeout")
    t.mock.method(REAL_TIME, "now", () => now)
    return waitFor(() => mock.callCount() >= 2, { what: "a call to ask again" })
}

test("wrong names are an error that names the cause, and reserve nothing", async (t) => {
    const locks = manager(t, spm), names = row(101), [ name ] = names, owner = "a"
    const wrong = [
        [ [], "ERR_OUT_OF_RANGE", /1 to 100 names, not 0/ ], [ names, "ERR_OUT_OF_RANGE", /not 101/ ],
        [ [ name, 7 ], "ERR_INVALID_ARG_TYPE", /names\[1\]/ ], [ new Array(1), "ERR_INVALID_ARG_TYPE", /names\[0\]/ ],
        [ new Set([ name ]), "ERR_INVALID_ARG_TYPE", /an array of strings/ ], [ [ name, "x".repeat(5000) ], "ERR_INVALID_URL", /too long/ ]
    ]
    for (const [ given, code, message ] of wrong) {
        await assert.rejects(locks.tryReserve(given, HOUR), { code, message })
        await assert.rejects(locks.reservation(given, { owner }), { code, message })
    }
    await assert.rejects(locks.tryReserve([ name ]), { code: "ERR_INVALID_ARG_TYPE", message: /"ms"/ })
    await assert.rejects(locks.tryReserve([ name ], HOUR, { timeout: 5 }), { code: "ERR_INVALID_ARG_VALUE", message: /"timeout"/ })
    await assert.rejects(locks.reserve([ name ], HOUR), { code: "ERR_INVALID_ARG_TYPE", message: /only tryReserve\(\) takes several/ })
    for (const options of [ undefined, { owner: undefined } ])
        await assert.rejects(locks.reservation([ name ], options), { code: "ERR_INVALID_ARG_VALUE", message: /needs an "owner"/ })
    assert.equal(await seatMap(locks, names), ".".repeat(101))
    const cart = await locks.tryReserve(names.slice(1), HOUR)
    await assert.rejects(cart.extend(), { code: "ERR_INVALID_ARG_TYPE" })
    assert.deepEqual([ cart.names.length, await cart.release() ], [ 100, true ])
})

test("a cart obeys the prefix, and is one span with the id and result of its first name", async (t) => {
    const shop = manager(t, spm, { prefix: "shop:" }), names = row(2), channel = diagnostics.tracingChannel("ipc-mutex:reservation"), spans = []
    const subscriber = { asyncEnd: ({ id, operation, result }) => spans.push([ id, operation, result.name ]) }
    channel.subscribe(subscriber)
    await shop.tryReserve(names, HOUR, { owner: "a" }).finally(() => channel.unsubscribe(subscriber))
    assert.deepEqual(spans, [ [ `shop:${names[0]}`, "tryReserve", names[0] ] ])
    assert.equal(await seatMap(manager(t, spm), [ ...names, ...names.map((name) => `shop:${name}`) ]), "..aa")
})

test("a cart is not refused for the sake of one that loses", async (t) => {
    const [ one, other ] = frozen(t), names = row(3)
    let waiting
    beforeWrite(t, names[2], async () => {
        await other.tryReserve(names[2], HOUR, { owner: "c" })
        const hasAsked = asksAgain(t)
        waiting = other.tryReserve(names.slice(0, 2), HOUR, { owner: "b" })
        await hasAsked
    })
    assert.equal(await one.tryReserve(names.slice(1), HOUR, { owner: "a" }), null)
    assert.deepEqual([ (await waiting).owner, await seatMap(one, names) ], [ "b", "bbc" ])
})

test("a double click waits for the first, and gets the same tokens or leaves nothing", async (t) => {
    const [ one, other ] = frozen(t)
    for (const hasRival of [ false, true ])
        await t.test(hasRival ? "with a rival" : "alone", async (t) => {
            const names = row(2)
            let second
            beforeWrite(t, names[1], async () => {
                const hasAsked = asksAgain(t)
                second = watch(other.tryReserve(names, HOUR, { owner: "a" }))
                await hasAsked
                assert.equal(second.settled, false)
                if (hasRival)
                    await other.tryReserve(names[1], HOUR, { owner: "b" })
            })
            const first = await one.tryReserve(names, HOUR, { owner: "a" })
            assert.deepEqual([ (await second.promise)?.tokens, await seatMap(one, names) ], [ first?.tokens, hasRival ? ".b" : "aa" ])
        })
})

test("an outage leaves the first names, and with a clock that stands still, others are refused and the owner gets the rest", async (t) => {
    const [ one, other, server ] = frozen(t), names = row(3)
    await other.open()
    beforeWrite(t, names[2], () => server.disconnect())
    await assert.rejects(one.tryReserve(names, HOUR, { owner: "a" }), { code: "ERR_CONNECT" })
    server.reconnect()
    assert.equal(await seatMap(other, names), "aa.")
    const [ stranger, again ] = await Promise.all([ other.tryReserve(names.slice(0, 1), HOUR), one.tryReserve(names, HOUR, { owner: "a" }) ])
    assert.deepEqual([ stranger, await seatMap(other, names) ], [ null, "aaa" ])
    t.mock.timers.tick(HOUR)
    assert.deepEqual([ await seatMap(other, names), await again.release() ], [ "...", false ])
})

test("the checkers reject what must not happen", () => {
    const tokens = new Map([ [ "x", 1n ] ]), won = (owner) => ({ owner, names: [ "x" ], cart: { tokens } }), stored = [ "x", { owner: "a", token: 1n } ]
    assert.throws(() => checkRound([ won("a"), won("b") ], new Map([ stored ])), /two winners/)
    assert.throws(() => checkRound([ won("a") ], new Map([ [ "x", null ] ])), /has lost/)
    assert.throws(() => checkRound([ won("a") ], new Map([ stored, [ "y", { owner: "b" } ] ])), /has kept/)
    assert.throws(() => checkRound([], new Map()), /nobody/)
    const history = (...events) => events.map((what) => ({ what, owner: "a", tokens }))
    assert.throws(() => checkHolds(history("got", "got")), /two owners/)
    assert.throws(() => checkHolds(history("got", "gives", "got")), /not grown/)
})

test("on Redis", async (t) => {
    const server = await redis(t, VOLATILE), { admin } = server, world = worldOf(server), keyOf = (name) => `{${name}/lock.IPC-Mutex-rpm}:reservation`
    const [ one, other ] = [ manager(t, world), manager(t, world) ]
    /** Replaces the first operation that `matches` by `fault`, which gets a function that sends it. */
    const atOperation = (t, matches, fault) => {
        const { reservations } = RpmModel.prototype
        const { mock } = t.mock.method(RpmModel.prototype, "reservations", function (operation) {
            const send = () => reservations.call(this, operation)
            if (!matches(operation))
                return send()
            mock.restore()
            return fault(send)
        })
    }

    await t.test("the records have their documented fields, until they are extended", async () => {
        const names = row(2), cart = await one.tryReserve(names, HOUR, { owner: "a" })
        const bodies = () => Promise.all(names.map(async (name) => JSON.parse(/\{.*/.exec(await admin.command("GET", keyOf(name)))[0])))
        const [ first, last ] = await bodies(), { by } = first
        assert.deepEqual([ first, last, typeof by ], [ { owner: "a", ms: HOUR, last: names[1], by }, { owner: "a", ms: HOUR, by }, "string" ])
        await cart.extend(HOUR)
        assert.deepEqual(await bodies(), names.map((name) => ({ owner: "a", ms: HOUR, token: String(cart.tokens.get(name)) })))
    })

    await t.test("after a lost reply, a cart undoes its own write, and none that its owner has made elsewhere", async (t) => {
        for (const [ arrives, seats ] of [ [ true, ".b" ], [ false, "ab" ] ]) {
            const names = row(2)
            atOperation(t, ({ id, body }) => id === names[0] && body !== undefined, async (send) => {
                await (arrives ? send() : other.tryReserve(names[0], HOUR, { owner: "a" }))
                await other.tryReserve(names[1], HOUR, { owner: "b" })
                throw new MutexError("ERR_CONNECT", "the reply was lost")
            })
            assert.deepEqual([ await one.tryReserve(names, HOUR, { owner: "a" }), await seatMap(one, names) ], [ null, seats ])
        }
    })

    await t.test("a cart that cannot undo its writes rejects", async (t) => {
        const names = row(2), refusal = new MutexError("ERR_SERVER", "refused")
        beforeWrite(t, names[1], () => other.tryReserve(names[1], HOUR, { owner: "b" }))
        atOperation(t, ({ expect }) => expect !== undefined, () => Promise.reject(refusal))
        await assert.rejects(one.tryReserve(names, HOUR, { owner: "a" }), refusal)
    })

    await t.test("an evicted seat stays in its cart, and is undone with it", async (t) => {
        const [ kept, undone ] = [ row(2), row(2) ], evict = async (name) => assert.equal(await admin.command("DEL", keyOf(name)), 1)
        const { tokens } = await one.tryReserve(kept, HOUR, { owner: "a" })
        await evict(kept[0])
        assert.deepEqual([ await other.tryReserve(kept.slice(0, 1), HOUR), (await other.reservation(kept, { owner: "a" })).tokens ], [ null, tokens ])
        beforeWrite(t, undone[1], () => Promise.all([ evict(undone[0]), other.tryReserve(undone[1], HOUR, { owner: "b" }) ]))
        assert.deepEqual([ await one.tryReserve(undone, HOUR, { owner: "a" }), await seatMap(other, undone) ], [ null, ".b" ])
    })

    await t.test("a user who is confined to a prefix is refused a seat of a cart that reaches beyond it", async (t) => {
        await admin.command("ACL", "SETUSER", "narrow", "on", ">secret", "+@all", "&*", "~shop:*", "~{shop:*", "~*:ledger", "~*:token", "~*:since")
        const confined = manager(t, { url: () => `redis://narrow:secret@${server.host}:${server.port}?connect_timeout=120` }, { prefix: "shop:" })
        await confined.reservation("seat")
        await one.tryReserve([ "shop:seat", "zoo:seat" ], HOUR)
        assert.equal(await confined.tryReserve([ "seat" ], HOUR), null)
    })

    await t.test("a cart that reaches the cap of the ledger rejects, and is undone", async (t) => {
        const names = row(3)
        beforeWrite(t, names[2], async () => {
            await admin.command("EVAL", "for n = 1, 100000 do redis.call('ZADD', KEYS[1], 2 ^ 50, ARGV[1] .. n) end", 1, LEDGER, "n".repeat(100))
            const used = Number(/^used_memory:(\d+)/m.exec(await admin.command("INFO", "memory"))[1])
            await configure(server, "volatile-lru", String(used + 2 ** 21))
            // A process reads the server's limit again with its locks.
            await waitFor(() => one.withLock("a", () => one.tryReserve(row(1)[0], HOUR)).then(() => false, () => true), { what: "the cap" })
        })
        await assert.rejects(one.tryReserve(names, HOUR, { owner: "a" }), { code: "ERR_SERVER", message: /half of the memory/ })
        assert.equal(await seatMap(other, names), "...")
    })
})
