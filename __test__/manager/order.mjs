// Calls of one step of the program take effect in their order, also where each is a message of its own.
import { test } from "node:test"
import assert from "node:assert/strict"
import { fresh, manager, opened, rejection } from "./world.mjs"

export function order (world) {
    // There, a theft takes a heartbeat.
    const rounds = world.name === "pgsql" ? 2 : 20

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
