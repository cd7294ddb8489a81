// A waiter gives up, and the next call of its process takes over its place at the server, unless that would be unfair.
import assert from "node:assert/strict"
import { test } from "node:test"
import { LockManager } from "../../index.mjs"
import { pending } from "../support/contenders.mjs"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { noLeftovers, servers } from "../support/servers.mjs"

watchLeaks()

/** Managers with connections of their own, so that each is a process to the server. */
function processes (t, server, count) {
    return Array.from({ length: count }, (_, at) => {
        const manager = new LockManager(server.url("", { ttl: 600 + at, connect_timeout: 120 }))
        atEnd(t, () => manager.close())
        return manager
    })
}

/** Makes a call. @returns {() => Promise<void>} gives it up */
function impatient (manager) {
    const controller = new AbortController()
    const failed = assert.rejects(manager.lock("foo", { signal: controller.signal }), { name: "AbortError" })
    return () => {
        controller.abort()
        return failed
    }
}

for (const [ name, start ] of Object.entries(servers))
    test(`${name}: a backlog keeps its place while one call after the other gives up, but a later call does not get it`, async (t) => {
        const server = await start(t)
        const all = processes(t, server, 3)
        const [ holder, busy, other ] = all
        for (const expected of [ [ "backlog", "other", "late" ], [ "other", "late" ] ]) {
            const order = []
            const served = (manager, who) => manager.withLock("foo", () => order.push(who))
            const own = await busy.lock("foo"), held = holder.lock("foo")
            await pending(busy, 1)
            const backlog = Array.from({ length: 5 }, () => impatient(busy))
            const calls = expected.includes("backlog") ? [ served(busy, "backlog") ] : []
            await own.release()
            const lock = await held
            await pending(holder, 1)
            calls.push(served(other, "other"))
            await pending(holder, 2)
            calls.push(served(busy, "late"))
            for (const giveUp of backlog)
                await giveUp()
            await lock.release()
            await Promise.all(calls)
            assert.deepEqual(order, expected)
        }
        await Promise.all(all.map((manager) => manager.close()))
        await noLeftovers(server)
    })

test("pgsql: a call that reads its token takes over the place of one that cannot, and gets a token", async (t) => {
    const [ holder, busy, other ] = processes(t, await servers.pgsql(t), 3), order = [], stop = new AbortController()
    const own = await busy.lock("foo"), held = holder.lock("foo")
    await pending(busy, 1)
    const first = assert.rejects(busy.withLock("foo", { signal: stop.signal }, () => assert.fail()), { name: "AbortError" })
    const second = busy.withLock("foo", ({ token }) => order.push(typeof token))
    await own.release()
    const lock = await held
    await pending(holder, 1)
    const third = other.withLock("foo", () => order.push("other"))
    await pending(holder, 2)
    stop.abort()
    await first
    await Promise.all([ lock.release(), second, third ])
    assert.deepEqual(order, [ "bigint", "other" ])
})
