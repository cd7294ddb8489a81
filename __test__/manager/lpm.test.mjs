import { test } from "node:test"
import assert from "node:assert/strict"
import { readdirSync, rmSync, symlinkSync } from "node:fs"
import { createRequire } from "node:module"
import { join } from "node:path"
import { watchLeaks } from "../support/leaks.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { startChild } from "../support/children.mjs"
import { onUnix } from "../support/systems.mjs"
import { standStill } from "../support/waiting.mjs"
import { suite } from "./suite.mjs"
import { ids } from "./special.mjs"
import { LockManager, manager } from "../support/manager/world.mjs"

watchLeaks()
const folder = lockFolder()
const world = { name: "lpm", url: (id) => `lpm:${id}?dir=${encodeURIComponent(folder)}` }
suite(world)

test("query() shows the locks of other processes by their names, whatever these are, and the longest one", async (t) => {
    const names = [ ...ids.map(([ name ]) => name), "n".repeat(3900) ]
    const child = await startChild(t, `data:text/javascript,${encodeURIComponent(`
        import { LockManager } from ${JSON.stringify(new URL("../../index.mjs", import.meta.url).href)}
        const locks = new LockManager(${JSON.stringify(world.url(""))}, { label: "other" })
        process.on("message", async (names) => {
            for (const name of names)
                await locks.lock(name)
            process.send("held")
        })`)}`)
    await child.send(names)
    await child.message("held")
    const locks = manager(t, world)
    assert.equal(await locks.tryLock("ä"), null)
    const waiting = locks.lock(names.at(-1))
    const { held, pending } = await locks.query()
    const seen = held.filter(({ pid }) => pid === child.pid)
    assert.deepEqual(seen.map(({ name }) => name).sort(), [ ...names ].sort())
    assert.ok(seen.every(({ mode, label, token }) => mode === "exclusive" && label === "other" && token > 0n))
    assert.deepEqual(pending.map(({ name, pid }) => [ name, pid ]), [ [ names.at(-1), process.pid ] ])
    await child.kill("SIGKILL")
    await (await waiting).release()
    // The dead process has left nothing.
    assert.deepEqual(await locks.query(), { held: [], pending: [] })
})

test("a deleted folder ends the holds of a manager, which then goes on with a new table", onUnix, async (t) => {
    const own = lockFolder(t)
    const locks = new LockManager(`lpm:?dir=${encodeURIComponent(own)}`)
    t.after(() => locks.close())
    const lock = await locks.lock("a b")
    const told = new Promise((resolve) => { locks.once("lost", (error, { name }) => resolve([ error.code, name ])) })
    const alive = setInterval(() => {}, 1000)
    t.after(() => clearInterval(alive))
    rmSync(join(own, "table-3"))
    assert.deepEqual(await told, [ "ERR_LOCK_LOST", "a b" ])
    assert.ok(lock.signal.aborted)
    const next = await locks.lock("a b")
    assert.ok(next.token > lock.token)
    assert.deepEqual((await locks.query()).held.map(({ name }) => name), [ "a b" ])
    await next.release()
})

test("names that nobody uses any more leave the table to others, however many threads have used some", async (t) => {
    const locks = manager(t, world)
    await locks.open()
    const native = createRequire(import.meta.url)("../../lib/addon/native.js")
    const [ opened, closed ] = [ "machineOpen", "machineClose" ].map((name) => t.mock.method(native, name).mock)
    for (let number = 0; number < 300; number++)
        await locks.withLock(`once:${number}`, () => {})
    const threads = 1024, ids = 65_536
    assert.ok(threads * (opened.callCount() - closed.callCount()) <= ids / 2)
})

test("a new name joins the next table if the thread has not heard yet that its own was deleted", onUnix, async (t) => {
    const own = lockFolder(t), url = `lpm:?dir=${encodeURIComponent(own)}`
    const [ locks, other ] = [ new LockManager(url), new LockManager(url) ]
    t.after(() => Promise.all([ locks.close(), other.close() ]))
    await locks.withLock("first", () => {})
    for (const file of readdirSync(own))
        rmSync(join(own, file))
    // Outlasts the manager's last look at the folder, without a turn of the event loop.
    standStill(1)
    const lock = await locks.lock("second")
    assert.equal(await other.tryLock("second"), null)
    assert.equal(lock.aborted, false)
})

test("a new name follows the folder's link when the last look is over", onUnix, async (t) => {
    const [ first, second ] = [ lockFolder(t), lockFolder(t) ], link = join(lockFolder(t), "link")
    symlinkSync(first, link)
    const [ locks, other ] = [ link, second ].map((folder) => new LockManager(`lpm:?dir=${encodeURIComponent(folder)}`))
    t.after(() => Promise.all([ locks.close(), other.close() ]))
    await other.lock("second")
    await locks.withLock("first", () => {})
    rmSync(link)
    symlinkSync(second, link)
    standStill(1)
    assert.equal(await locks.tryLock("second"), null)
})

test("a name that finds its table ended goes on with the next one", async (t) => {
    const locks = new LockManager(`lpm:?dir=${encodeURIComponent(lockFolder(t))}`)
    t.after(() => locks.close())
    const earlier = await locks.lock("first")
    const native = createRequire(import.meta.url)("../../lib/addon/native.js")
    t.mock.method(native, "machineOpen", () => ({ code: "ERR_LOCK_LOST", message: "deleted" }), { times: 1 })
    assert.equal(await locks.withLock("second", () => locks.isLocked("second")), true)
    assert.equal(earlier.aborted, true)
})
