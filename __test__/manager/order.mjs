// Calls of one step of the program take effect in their order, also where each is a message of its own.
import { test } from "node:test"
import assert from "node:assert/strict"
import { fresh, manager, opened, rejection } from "../support/manager/world.mjs"
import { scaled } from "../support/scale.mjs"

export function order (world) {
    const usual = world.url("").startsWith("rpm") ? scaled(5, 20) : 20
    // There, a theft takes a heartbeat.
    const rounds = world.name === "pgsql" ? 2 : usual

    test("steal: ends the hold of a request that was made just before", async (t) => {
        const locks = manager(t, world)
        for (let round = 0; round < rounds; round++) {
            const name = fresh()
            const first = rejection(locks.request(name, () => stolen))
            const stolen = locks.request(name, { steal: true }, () => {})
            assert.equal((await first).name, "AbortError")
            await stolen
        }
    })

    test("steal: a request that is made just after waits for the thief", async (t) => {
        const locks = manager(t, world)
        for (let round = 0; round < rounds; round++) {
            const name = fresh(), served = []
            await Promise.all([ locks.request(name, { steal: true }, () => served.push("thief")), locks.request(name, () => served.push("next")) ])
            assert.deepEqual(served, [ "thief", "next" ])
        }
    })

    test("steal: a try that is made just after the thief's release gets the lock", async (t) => {
        const locks = manager(t, world)
        for (let round = 0; round < rounds; round++) {
            const name = fresh()
            const stolen = await locks.lock(name, { steal: true })
            const [ , tried ] = await Promise.all([ stolen.release(), locks.tryLock(name) ])
            assert.notEqual(tried, null)
            await tried.release()
        }
    })

    test("mode-shared, mode-mixed: callbacks of requests that need not wait begin in the order of the calls", async (t) => {
        const locks = manager(t, world)
        for (let round = 0; round < usual; round++) {
            const [ a, b, c ] = [ fresh(), fresh(), fresh() ], begun = [], shared = { mode: "shared" }
            const calls = [ [ a, shared ], [ b, shared ], [ a, shared ], [ b, shared ], [ c, {} ], [ fresh(), { ifAvailable: true } ] ]
            await Promise.all(calls.map(([ name, options ], at) => locks.request(name, options, () => begun.push(at))))
            assert.deepEqual(begun, [ ...calls.keys() ])
        }
    })

    test("mode-exclusive: a request for a free lock goes before an earlier one that had to wait", async (t) => {
        const locks = manager(t, world)
        for (let round = 0; round < usual; round++) {
            const names = [ fresh(), fresh() ], begun = []
            const inner = await locks.request(names[0], () => names.map((name) => locks.request(name, () => begun.push(name))))
            await Promise.all(inner)
            assert.deepEqual(begun, names.reverse())
        }
    })

    test("query-ordering: after a release that nobody awaited, the next holder shows", async (t) => {
        const locks = manager(t, world)
        for (let round = 0; round < rounds; round++) {
            const name = fresh()
            const mutex = await opened(t, world.url(name))
            const first = await locks.lock(name)
            const next = locks.lock(name, { shared: true })
            const released = first.release()
            const modes = (list) => list.filter((info) => (info.name ?? name) === name).map(({ mode }) => mode)
            for (const { held, pending } of await Promise.all([ locks.query(), mutex.query() ]))
                assert.deepEqual([ modes(held), modes(pending) ], [ [ "shared" ], [] ])
            await Promise.all([ released, (await next).release() ])
        }
    })

    test("query: shows the requests that were made just before", async (t) => {
        const locks = manager(t, world)
        await locks.open()
        for (let round = 0; round < rounds; round++) {
            const name = fresh()
            const mutex = await opened(t, world.url(name))
            const asked = [ locks.lock(name), locks.lock(name) ]
            const count = (list) => list.filter((info) => (info.name ?? name) === name).length
            for (const { held, pending } of await Promise.all([ locks.query(), mutex.query() ]))
                assert.deepEqual([ count(held), count(pending) ], [ 1, 1 ])
            for (const lock of asked)
                await (await lock).release()
        }
    })
}
