// The work of a call without a server: its calls of the addon, its listeners, and the modules that it loads.
import { test } from "node:test"
import assert from "node:assert/strict"
import { execFileSync } from "node:child_process"
import { channel } from "node:diagnostics_channel"
import { getEventListeners } from "node:events"
import { createRequire } from "node:module"
import native from "../../lib/addon/native.js"
import { watchLeaks } from "../support/leaks.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { onLinux } from "../support/systems.mjs"
import { fresh, manager, opened } from "../support/manager/world.mjs"

watchLeaks()

// The models load with the first manager, and keep some of these functions.
let calls = {}
for (const name of Object.keys(native).filter((each) => /^(local|machine|cluster)[A-Z]/.test(each))) {
    const original = native[name]
    native[name] = (...args) => {
        calls[name] = (calls[name] ?? 0) + 1
        return original(...args)
    }
}

/** How often `work` calls each function of the lock tables. */
async function callsOf (work) {
    calls = {}
    await work()
    return { ...calls }
}

const CALLERS = 100, folder = lockFolder()
const MODELS = [
    { name: "spm", url: (id) => `spm:${id}`, each: { localRequest: 1, localRelease: 1 } },
    { name: "lpm", url: (id) => `lpm:${id}?dir=${encodeURIComponent(folder)}`, each: { machineRequest: 1, machineFinish: 1 } },
    // Elsewhere, a cluster has no shared table.
    { name: "mpm", url: (id) => `mpm:${id}`, each: { machineRequest: 1, machineFinish: 1, clusterIsCut: 1 }, options: onLinux }
]

/** Takes `name` by a request, so that its session is open and the next callers wait in the table. */
const hold = (locks, name) => locks.lock(name, { maxHold: 600_000 })

for (const { each, options = {}, ...world } of MODELS) {
    const times = (count) => Object.fromEntries(Object.entries(each).map(([ name, one ]) => [ name, one * count ]))

    test(`${world.name}: a withLock() that waits calls the table only to ask and to release, and gets a larger token`, options, async (t) => {
        const locks = manager(t, world), name = fresh(), semaphore = locks.semaphore(name, { permits: 5 }), mutex = await opened(t, world.url(name))
        for (const [ take, under ] of [
            [ () => hold(locks, name), (fn) => locks.withLock(name, fn) ],
            [ () => hold(locks, name), (fn) => mutex.withLock(fn) ],
            [ () => semaphore.lock({ weight: 5 }), (fn) => semaphore.withLock({ weight: 5 }, fn) ]
        ]) {
            const first = await take(), tokens = [ first.token ]
            let last
            // The first release and the last request stand for one call.
            const counted = await callsOf(async () => {
                const waiting = Array.from({ length: CALLERS }, () => under(({ token }) => { tokens.push(token) }))
                last = take()
                await Promise.all([ first.release(), ...waiting, last ])
            })
            assert.deepEqual(counted, times(CALLERS + 1))
            assert.equal(new Set(tokens).size, CALLERS + 1)
            assert.ok(tokens.every((token, at) => at === 0 || token > tokens[at - 1]))
            await (await last).release()
        }
    })

    test(`${world.name}: a waiter gets its own token, although a tracing subscriber takes another lock within the release`, options, async (t) => {
        const locks = manager(t, world), name = fresh(), end = channel("tracing:ipc-mutex:hold:end")
        let other
        const takeOther = () => { other ??= locks.lock(fresh()) }
        end.subscribe(takeOther)
        t.after(() => end.unsubscribe(takeOther))
        const first = await hold(locks, name), waiting = locks.lock(name)
        await first.release()
        await using next = await waiting, beside = await other
        const shown = new Map((await locks.query()).held.map((info) => [ info.name, info.token ]))
        assert.deepEqual([ next.token, beside.token ], [ shown.get(name), shown.get(beside.name) ])
        assert.notEqual(next.token, beside.token)
    })

    test(`${world.name}: a call listens to its signal only if it waits`, options, async (t) => {
        const locks = manager(t, world), name = fresh(), mutex = await opened(t, world.url(name)), controller = new AbortController(), { signal } = controller
        await locks.open()
        const { mock } = t.mock.method(signal, "addEventListener")
        await mutex.withLock({ signal }, () => {})
        await locks.withLock(name, { signal }, () => {})
        await locks.withLock(fresh(), { signal, shared: true }, () => {})
        assert.equal(mock.callCount(), 0)
        await mutex.withLock(async () => {
            const waiting = locks.lock(name, { signal })
            assert.equal(getEventListeners(signal, "abort").length, 1)
            controller.abort()
            await assert.rejects(waiting, { name: "AbortError" })
        })
    })

    test(`${world.name}: a waiter whose signal refuses a listener leaves the queue`, options, async (t) => {
        const locks = manager(t, world), name = fresh(), { signal } = new AbortController()
        signal.addEventListener = () => { throw new Error("refused") }
        await using first = await hold(locks, name)
        await assert.rejects(locks.lock(first.name, { signal }), { message: "refused" })
        assert.deepEqual((await locks.query()).pending, [])
    })
}

test("spm: after the theft of another lock, a hold asks the table once", async (t) => {
    const locks = manager(t, MODELS[0])
    await using lock = await hold(locks, fresh())
    await locks.withLock(fresh(), { steal: true }, () => {})
    assert.deepEqual(await callsOf(() => assert.deepEqual([ lock.aborted, lock.aborted ], [ false, false ])), { localIsHeld: 1 })
})

test("spm: lock(), tryLock() and a call with a signal take a free name without the addon, also a new name", async (t) => {
    const locks = manager(t, MODELS[0]), { signal } = new AbortController()
    await locks.open()
    for (const call of [
        async (name) => (await locks.lock(name)).release(),
        async (name) => (await locks.tryLock(name)).release(),
        async (name) => (await locks.lock(name, { timeout: 60_000, signal })).release(),
        (name) => locks.withLock(name, { timeout: 60_000, signal }, () => {})
    ])
        // Fixed names, because one that shares the bucket of an open lock asks the table.
        for (const name of [ "a", "a", "b" ])
            assert.deepEqual(await callsOf(() => call(name)), {})
})

test("the first lock loads no module of jobs, schedules, reservations, sets or queries", () => {
    const program = `const locks = new (require(process.argv[1]).LockManager)("spm:")
        locks.lock("a").then(() => locks.withLock("b", () => console.log(locks.isHeld("c"), Object.keys(require.cache).join())))`
    const output = execFileSync(process.execPath, [ "-e", program, createRequire(import.meta.url).resolve("../../index.js") ], { encoding: "utf8" })
    assert.match(output, /^false.*request\.js/s)
    assert.doesNotMatch(output, /lib[\\/](jobs[\\/]job|leaders|runs|schedules|reservations|reentrancy|sets|manager[\\/](queries|semaphore|web-locks))/)
})
