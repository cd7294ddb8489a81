// What reservations of several names do on every store.
import { test } from "node:test"
import assert from "node:assert/strict"
import { inspect } from "node:util"
import { Turns } from "../../lib/reservations/turn.js"
import { fresh, manager } from "../support/manager/world.mjs"
import { waitFor } from "../support/waiting.mjs"
import { checkHolds, checkRound, clickAll } from "./cart-history.mjs"

const HOUR = 3_600_000

/** New names, in their sorted order. */
export const row = (count, base = fresh()) => Array.from({ length: count }, (_, at) => `${base}:${String(at).padStart(3, "0")}`)

/** A letter for the owner of each name, and a dot for a free one. */
export const seatMap = async (locks, names) => (await Promise.all(names.map((name) => locks.reservation(name)))).map((found) => found?.owner ?? ".").join("")

/** Awaits `action` just before the next write of a name. */
export function beforeWrite (t, name, action) {
    const { run } = Turns.prototype
    const { mock } = t.mock.method(Turns.prototype, "run", function (id, call) {
        return run.call(this, id, (turn) => {
            if (id === name)
                turn.swap = async (...args) => {
                    delete turn.swap
                    mock.restore()
                    await action()
                    return await turn.swap(...args)
                }
            return call(turn)
        })
    })
}

export function carts (world) {
    const pair = (t) => [ manager(t, world), manager(t, world) ]

    test("a cart is reserved, found, extended and released as a whole", async (t) => {
        const [ one, other ] = pair(t), names = row(3), cart = await one.tryReserve([ names[2], ...names ], HOUR), { owner, tokens, expires } = cart
        assert.deepEqual([ cart.names, [ ...tokens.keys() ] ], [ names, names ])
        assert.equal(await other.reservation(names, { owner: "stranger" }), null)
        const found = await other.reservation(names, { owner }), { extend, release } = found
        assert.deepEqual(found.tokens, tokens)
        await extend(3 * HOUR)
        assert.ok(found.expires - expires > HOUR && (await one.reservation(names, { owner })).expires - expires > HOUR)
        assert.deepEqual(JSON.parse(JSON.stringify(cart)).tokens, Object.fromEntries(names.map((name) => [ name, String(tokens.get(name)) ])))
        assert.match(inspect(cart), /^ReservationSet /)
        assert.deepEqual([ await release(), await cart.release(), await seatMap(one, names) ], [ true, false, "..." ])
    })

    test("a cart that cannot grow keeps its seats and their ends, and one that can renews them", async (t) => {
        const [ one, other ] = pair(t), names = row(4), first = await one.tryReserve(names.slice(0, 1), HOUR, { owner: "a" })
        const hasGrown = async () => (await one.reservation(names[0])).expires - first.expires > HOUR
        beforeWrite(t, names[3], () => other.tryReserve(names[3], HOUR, { owner: "b" }))
        for (let round = 0; round < 2; round++)
            assert.deepEqual([ await one.tryReserve(names, 3 * HOUR, { owner: "a" }), await seatMap(one, names), await hasGrown() ], [ null, "a..b", false ])
        const grown = await other.tryReserve(names.slice(0, 3), 3 * HOUR, { owner: "a" })
        assert.deepEqual([ grown.tokens.get(names[0]), await seatMap(one, names), await hasGrown() ], [ first.tokens.get(names[0]), "aaab", true ])
    })

    test("a cart that fails leaves a seat that its owner has confirmed elsewhere", async (t) => {
        const [ one, other ] = pair(t), names = row(3)
        beforeWrite(t, names[2], async () => {
            assert.equal(await seatMap(other, names), "aa.")
            await (await other.reservation(names[1], { owner: "a" })).extend(HOUR)
            await other.tryReserve(names[2], HOUR, { owner: "b" })
        })
        assert.deepEqual([ await one.tryReserve(names, HOUR, { owner: "a" }), await seatMap(one, names) ], [ null, ".ab" ])
    })

    test("a cart that has lost a seat is not found, extends the others, and frees only its own", async (t) => {
        const [ one, other ] = pair(t), names = row(3), cart = await one.tryReserve(names, HOUR, { owner: "a" }), { expires } = cart
        await (await other.reservation(names[1])).release()
        await other.tryReserve(names[1], HOUR, { owner: "b" })
        assert.equal(await other.reservation(names, { owner: "a" }), null)
        await assert.rejects(cart.extend(3 * HOUR), { code: "ERR_LOCK_LOST", message: new RegExp(names[1]) })
        assert.ok(cart.expires <= Date.now() && (await other.reservation(names[2])).expires - expires > HOUR)
        assert.deepEqual([ await cart.release(), await seatMap(one, names) ], [ false, ".b." ])
    })

    test("close() in the middle of a cart undoes it, and shutdown() lets it finish", async (t) => {
        const observer = manager(t, world)
        for (const [ method, outcome, seats ] of [ [ "close", "ERR_CLOSED", "...." ], [ "shutdown", "a", "aaaa" ] ]) {
            const locks = manager(t, world), names = row(4)
            let closing
            beforeWrite(t, names[1], async () => {
                closing = locks[method]()
                await new Promise(setImmediate)
            })
            assert.equal(await locks.tryReserve(names, HOUR, { owner: "a" }).then(({ owner }) => owner, ({ code }) => code), outcome)
            await closing
            assert.equal(await seatMap(observer, names), seats)
        }
    })

    test("a cart may have the longest names and owner", async (t) => {
        const [ one, other ] = pair(t), names = row(2, fresh().padEnd(4080 - world.url("").length - 100, "\\")), owner = "\0".repeat(256)
        await one.tryReserve(names, HOUR, { owner })
        assert.equal(await other.tryReserve(names.slice(0, 1), HOUR), null)
        assert.equal(await (await other.reservation(names, { owner })).release(), true)
    })

    test("in a chain of overlapping carts with double clicks, each has all its seats or none", async (t) => {
        const managers = pair(t)
        for (let round = 0; round < 3; round++) {
            const names = row(9), clicks = [ 0, 1, 2, 3, round, 3 - round ]
                .map((cart, at) => ({ locks: managers[at % 2], owner: `cart ${cart}`, names: names.slice(2 * cart, 2 * cart + 3).reverse() }))
            const results = await clickAll(clicks, HOUR)
            checkRound(results, new Map(await Promise.all(names.map(async (name) => [ name, await managers[0].reservation(name) ]))))
        }
    })

    test("carts that come and go never share a seat, and their tokens grow", async (t) => {
        const names = row(3), events = []
        await Promise.all(names.map(async (left) => {
            const locks = manager(t, world), wanted = names.filter((name) => name !== left)
            for (let round = 0; round < 3; round++) {
                const { owner, tokens, extend, release } = await waitFor(() => locks.tryReserve(wanted, HOUR), { every: 5, what: "a cart" })
                events.push({ what: "got", owner, tokens })
                await extend(HOUR)
                events.push({ what: "gives", owner, tokens })
                assert.equal(await release(), true)
            }
        }))
        assert.equal(events.length, 18)
        checkHolds(events)
    })
}
