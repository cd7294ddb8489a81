// Listeners of lock.signal that come back to the package, when thousands of holds end together.
import assert from "node:assert/strict"
import { createHook } from "node:async_hooks"
import { subscribe, unsubscribe } from "node:diagnostics_channel"
import { test } from "node:test"
import { startChild } from "../support/children.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { fresh, manager } from "../support/manager/world.mjs"

watchLeaks()

const MANY = 2000
const spm = { url: () => "spm:" }

test("listeners that each read the signals of the others are all called, and find them aborted", async (t) => {
    const locks = manager(t, spm)
    const held = await Promise.all(Array.from({ length: MANY }, () => locks.lock(fresh())))
    const seen = []
    held.forEach((lock, at) => lock.signal.addEventListener("abort", () => seen.push(held[(at + 1) % MANY].signal.aborted)))
    await locks.close()
    assert.deepEqual(seen, held.map(() => true))
})

test("listeners that each close something are all called", async (t) => {
    const locks = manager(t, spm)
    const closing = []
    for (let count = 0; count < MANY; count++) {
        const [ { signal }, other ] = [ await locks.lock(fresh()), manager({ after () {} }, spm) ]
        await other.lock(fresh())
        signal.addEventListener("abort", () => closing.push(other.close()))
    }
    await locks.close()
    await Promise.all(closing)
    assert.equal(closing.length, MANY)
})

test("listeners that each read all signals make no new signal with each read", async (t) => {
    const locks = manager(t, spm)
    const held = await Promise.all(Array.from({ length: 100 }, () => locks.lock(fresh())))
    const seen = new Set()
    for (const { signal } of held)
        signal.addEventListener("abort", () => held.forEach((lock) => seen.add(lock.signal)))
    await locks.close()
    assert.ok([ ...seen ].every((signal) => signal.aborted))
    assert.ok(seen.size <= 2 * held.length, `${seen.size} signals`)
})

// Deno does that in a write to stdout, and packages that wait for a promise synchronously do it in Node.js.
test("listeners within which microtasks run are all called", async (t) => {
    const child = await startChild(t, new URL(`data:text/javascript,${encodeURIComponent(`
        import { LockManager } from ${JSON.stringify(new URL("../../index.mjs", import.meta.url).href)}
        const managers = Array.from({ length: ${MANY} }, () => new LockManager("spm:"))
        let count = 0
        for (const [ at, locks ] of managers.entries())
            (await locks.lock("job:" + at)).signal.addEventListener("abort", () => {
                if (count++ < 20)
                    managers.forEach((each) => each.close())
                process._tickCallback()
            })
        setImmediate(async () => {
            await Promise.all(managers.map((each) => each.close()))
            process.send({ name: "told", count })
            process.disconnect()
        })
    `)}`))
    assert.equal((await child.message("told")).count, MANY)
    await child.success()
})

test("an async hook that closes the manager during a call with a signal leaves no hold behind", async (t) => {
    const other = manager(t, spm)
    for (let at = 0; at < 8; at++) {
        const [ locks, name, { signal } ] = [ manager({ after () {} }, spm), fresh(), new AbortController() ]
        await locks.open()
        let left = at
        const hook = createHook({ init: () => left-- === 0 && locks.close() }).enable()
        const call = locks.lock(name, { signal })
        hook.disable()
        await call.catch(() => {})
        await locks.close()
        assert.equal(await other.request(name, { ifAvailable: true }, (lock) => lock !== null), true, `at hook ${at}`)
    }
})

test("nor does one that does so while a call that has waited is granted", async (t) => {
    const other = manager(t, spm)
    for (let at = 0; at < 8; at++) {
        const [ locks, name ] = [ manager({ after () {} }, spm), fresh() ]
        const lock = await other.lock(name)
        const call = locks.lock(name).catch(() => {})
        await new Promise(setImmediate)
        let left = at
        const hook = createHook({ init: () => left-- === 0 && locks.close() }).enable()
        await lock.release()
        await call
        hook.disable()
        await locks.close()
        assert.equal(await other.request(name, { ifAvailable: true }, (free) => free !== null), true, `at hook ${at}`)
    }
})

test("an async hook that aborts a call that has to wait leaves nothing that keeps the process alive", async (t) => {
    const child = await startChild(t, new URL(`data:text/javascript,${encodeURIComponent(`
        import { createHook } from "node:async_hooks"
        import { LockManager } from ${JSON.stringify(new URL("../../index.mjs", import.meta.url).href)}
        const locks = new LockManager("spm:"), lock = await locks.lock("foo")
        for (let at = 0; at < 16; at++) {
            await new Promise(setImmediate)
            const controller = new AbortController()
            let left = at
            const hook = createHook({ init: () => left-- === 0 && controller.abort() }).enable()
            const call = locks.lock("foo", { signal: controller.signal, timeout: 1e9 })
            hook.disable()
            controller.abort()
            await call.catch(() => {})
        }
        await lock.release()
        process.disconnect()
    `)}`))
    await child.success()
})

test("an uncontended withLock() is heard by a listener that came before the first call, and by a tracing subscriber", async (t) => {
    for (const how of [ "on", "prependListener", "tracing" ]) {
        const locks = manager(t, spm), heard = t.mock.fn()
        if (how === "tracing") {
            subscribe("tracing:ipc-mutex:hold:start", heard)
            t.after(() => unsubscribe("tracing:ipc-mutex:hold:start", heard))
        }
        else
            locks[how]("acquire", heard)
        await locks.open()
        await locks.withLock(fresh(), () => {})
        assert.equal(heard.mock.callCount(), 1, how)
    }
})

test("a first listener hears of a lock and a permit that were taken before it came", async (t) => {
    const locks = manager(t, spm), heard = []
    const held = [ await locks.lock("lock"), await locks.semaphore("permit", { permits: 1 }).lock() ]
    locks.on("release", ({ name }) => heard.push(name))
    for (const lock of held)
        await lock.release()
    await new Promise(setImmediate)
    assert.deepEqual(heard, [ "lock", "permit" ])
})
