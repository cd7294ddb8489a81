// Worker threads: a lock is stolen from a thread, which hears of it sooner or later.
import { test } from "node:test"
import assert from "node:assert/strict"
import diagnostics from "node:diagnostics_channel"
import { once } from "node:events"
import { watchLeaks } from "../support/leaks.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { onLinux } from "../support/systems.mjs"
import { waitFor } from "../support/waiting.mjs"
import { thread } from "./workers.mjs"
import { LockManager, fresh, manager, opened, rejection, watch } from "../support/manager/world.mjs"

watchLeaks()

test("spm: a lock is stolen from another thread, which hears of it", async (t) => {
    const locks = manager(t, { url: () => "spm:" })
    const name = fresh()
    const worker = await thread(t, "spm:")
    for (const how of [ "hold", "acquire" ]) {
        worker.said.length = 0
        worker.postMessage([ how, name ])
        await worker.told("held")
        await locks.request(name, { steal: true }, async (lock) => {
            assert.equal(lock.mode, "exclusive")
            await worker.told("lost ERR_LOCK_LOST")
        })
        if (how === "acquire") {
            worker.postMessage([ "free" ])
            await worker.told("not freed: ERR_LOCK_LOST")
        }
    }
    await locks.request(name, { ifAvailable: true }, (lock) => assert.notEqual(lock, null))
})

/** Lets a thread do something to a lock while this one stands still, so that it does not hear of it. */
function unheard (worker, ...told) {
    const done = new Int32Array(new SharedArrayBuffer(4))
    worker.postMessage([ ...told, done ])
    assert.notEqual(Atomics.wait(done, 0, 0, 60_000), "timed-out")
}

for (const url of [ "spm:", "mpm:", `lpm:?dir=${encodeURIComponent(lockFolder())}` ])
    test(`${url.slice(0, 4)} a call whose grant is stolen before its thread has heard of either rejects`, async (t) => {
        const name = fresh()
        const locks = manager(t, { url: () => url })
        const mutex = await opened(t, url.replace(":", `:${name}`))
        const worker = await thread(t, url)
        const calls = [ () => locks.lock(name), () => locks.lock(name, { shared: true }), () => mutex.acquire(), () => mutex.acquire({ timeout: 60_000 }) ]
        for (const call of calls) {
            unheard(worker, "rob", name)
            const waiting = rejection(call())
            await waitFor(async () => (await mutex.query()).pending.length === 1, { what: "a waiter" })
            unheard(worker, "giveBack")
            unheard(worker, "rob", name)
            assert.equal((await waiting).code, "ERR_LOCK_LOST")
            unheard(worker, "giveBack")
            await (await locks.lock(name)).release()
        }
    })

// Only on Linux does mpm: have a shared table for the signal to read.
for (const url of [ "spm:", "mpm:", `lpm:?dir=${encodeURIComponent(lockFolder())}` ])
    test(`${url.slice(0, 4)} the signal of a set shows a theft that its thread has not heard of`, url === "mpm:" ? onLinux : {}, async (t) => {
        const worker = await thread(t, url)
        const set = await manager(t, { url: () => url }).lock([ fresh(), fresh(), fresh() ])
        assert.equal(set.signal.aborted, false)
        unheard(worker, "rob", set.names[1])
        assert.equal(set.signal.reason.code, "ERR_LOCK_LOST")
        unheard(worker, "giveBack")
    })

for (const url of [ "spm:", "mpm:", `lpm:?dir=${encodeURIComponent(lockFolder())}` ])
    test(`${url.slice(0, 4)} a holder that has waited for its own thread sees a theft that it has not heard of`, url === "mpm:" ? onLinux : {}, async (t) => {
        const worker = await thread(t, url), locks = manager(t, { url: () => url })
        const first = await locks.lock(fresh())
        const call = locks.withLock(first.name, (lock) => {
            const before = lock.aborted
            unheard(worker, "rob", lock.name)
            return [ before, lock.aborted ]
        })
        await first.release()
        const error = await rejection(call)
        assert.deepEqual([ error.code, error.finished.value ], [ "ERR_LOCK_LOST", [ false, true ] ])
        unheard(worker, "giveBack")
    })

/** Lets this thread hear all that another one has done: its next grant comes behind that. */
async function hear (worker, locks) {
    const name = fresh()
    unheard(worker, "rob", name)
    const waiting = locks.lock(name)
    unheard(worker, "giveBack")
    await (await waiting).release()
}

for (const [ how, again, hearing = () => {} ] of [
    [ "at once", (mutex) => mutex.acquire() ],
    [ "at once, and hears of it then", (mutex) => mutex.acquire(), hear ],
    [ "with options", (mutex) => mutex.acquire({ timeout: 60_000 }) ],
    [ "with options, and hears of it then", (mutex) => mutex.acquire({ timeout: 60_000 }), hear ],
    [ "at once, and is listened to from then on", (mutex) => mutex.acquire().then(() => { mutex.on("lost", () => {}) }) ],
    [ "with options, and is listened to from then on", (mutex) => mutex.acquire({ timeout: 60_000 }).then(() => { mutex.on("lost", () => {}) }) ]
])
    test(`spm: a mutex that has not heard of a theft yet acquires again ${how}: the first release() is that of what was stolen`, async (t) => {
        const name = fresh()
        const locks = manager(t, { url: () => "spm:" })
        const mutex = await opened(t, `spm:${name}`)
        const worker = await thread(t, "spm:")
        await mutex.acquire()
        const waiting = [ mutex.acquire(), mutex.acquire() ]
        unheard(worker, "rob", name)
        unheard(worker, "giveBack")
        const another = again(mutex)
        await Promise.race([ another, ...waiting ])
        await hearing(worker, locks)
        assert.equal((await rejection(mutex.release())).code, "ERR_LOCK_LOST")
        for (const served of [ 1, 2, 3 ]) {
            await waitFor(async () => (await mutex.query()).pending.length === 3 - served)
            assert.equal(await locks.tryLock(name), null)
            await mutex.release()
        }
        await Promise.all([ another, ...waiting ])
        await (await locks.tryLock(name)).release()
    })

for (const url of [ "spm:", "mpm:", `lpm:?dir=${encodeURIComponent(lockFolder())}` ])
    test(`${url.slice(0, 4)} a mutex that has not heard of a theft yet reads: the first release() is that of what was stolen`, async (t) => {
        const name = fresh()
        const locks = manager(t, { url: () => url })
        const mutex = await opened(t, url.replace(":", `:${name}`))
        const worker = await thread(t, url)
        await mutex.acquire()
        unheard(worker, "rob", name)
        unheard(worker, "giveBack")
        const reading = mutex.acquire({ shared: true })
        assert.equal((await rejection(mutex.release())).code, "ERR_LOCK_LOST")
        await reading
        assert.equal(await locks.tryLock(name), null)
        await mutex.release()
        await (await locks.tryLock(name)).release()
    })

test("spm: such a mutex that was handed what was stolen while somebody traced, who has stopped since", async (t) => {
    const name = fresh()
    const locks = manager(t, { url: () => "spm:" })
    const mutex = await opened(t, `spm:${name}`)
    const worker = await thread(t, "spm:")
    const listener = () => {}
    await mutex.acquire()
    diagnostics.subscribe("tracing:ipc-mutex:acquire:start", listener)
    const handed = mutex.acquire()
    diagnostics.unsubscribe("tracing:ipc-mutex:acquire:start", listener)
    await mutex.release()
    await handed
    unheard(worker, "rob", name)
    unheard(worker, "giveBack")
    await mutex.acquire()
    assert.equal((await rejection(mutex.release())).code, "ERR_LOCK_LOST")
    assert.equal(await locks.tryLock(name), null)
    await mutex.release()
    await (await locks.tryLock(name)).release()
})

for (const observed of [ false, true ])
    test(`spm: release() of a theft that has not been heard of lets nobody in beside the thief${observed ? ", with a listener" : ""}`, async (t) => {
        const name = fresh()
        const mutex = await opened(t, `spm:${name}`)
        const worker = await thread(t, "spm:")
        await mutex.acquire()
        if (observed)
            mutex.on("lost", () => {})
        const calls = [ watch(mutex.acquire()), watch(mutex.acquire()) ]
        await mutex.release()
        await calls[0].promise
        unheard(worker, "rob", name)
        await assert.rejects(mutex.release(), { code: "ERR_LOCK_LOST" })
        assert.deepEqual((await mutex.query()).held.map((lock) => lock.thread), [ worker.threadId ])
        assert.equal(calls[1].settled, false)
        unheard(worker, "giveBack")
        await calls[1].promise
        await mutex.release()
    })

test("spm: a holder that reads its signal sees a theft that it has not heard of", async (t) => {
    const name = fresh()
    const locks = manager(t, { url: () => "spm:" })
    const worker = await thread(t, "spm:")
    const lock = await locks.lock(name)
    unheard(worker, "rob", name)
    assert.equal(lock.signal.aborted, true)
    assert.equal(lock.signal.reason.code, "ERR_LOCK_LOST")
})

test("spm: isHeld() of a mutex sees a theft that it has not heard of", async (t) => {
    const name = fresh()
    const mutex = await opened(t, `spm:${name}`)
    const worker = await thread(t, "spm:")
    for (const options of [ undefined, { timeout: 60_000 } ]) {
        await mutex.acquire(options)
        assert.equal(mutex.isHeld(), true)
        unheard(worker, "rob", name)
        assert.equal(mutex.isHeld(), false)
        await assert.rejects(mutex.release(), { code: "ERR_LOCK_LOST" })
        unheard(worker, "giveBack")
    }
})

test("spm: an acquire() that waited without options or listeners rejects if the lock is stolen before the caller goes on", async (t) => {
    const name = fresh()
    const mutex = await opened(t, `spm:${name}`)
    const worker = await thread(t, "spm:")
    await mutex.acquire()
    const first = rejection(mutex.acquire())
    const second = mutex.acquire()
    const released = mutex.release()
    unheard(worker, "rob", name)
    await released
    assert.equal((await first).code, "ERR_LOCK_LOST")
    unheard(worker, "giveBack")
    await second
    await mutex.release()
    await assert.rejects(mutex.release(), { code: "ERR_NOT_ACQUIRED" })
})

for (const call of [ "acquire", "lock" ])
    test(`spm: ${call}() rejects if the lock is stolen before the caller goes on`, async (t) => {
        const name = fresh()
        const mutex = await opened(t, `spm:${name}`)
        const worker = await thread(t, "spm:")
        await mutex.acquire()
        mutex.on("acquire", () => unheard(worker, "rob", name))
        const waiting = rejection(mutex[call]())
        await mutex.release()
        assert.equal((await waiting).code, "ERR_LOCK_LOST")
        await assert.rejects(mutex.release(), { code: "ERR_NOT_ACQUIRED" })
    })

test("spm: close() of a mutex whose waiters were moved by a theft, and the first of them was granted meanwhile, frees the lock", async (t) => {
    const name = fresh()
    const locks = manager(t, { url: () => "spm:" })
    // Else the thread would give back everything behind its last mutex.
    await locks.open()
    const mutex = await opened(t, `spm:${name}`)
    const worker = await thread(t, "spm:")
    await mutex.acquire()
    const waiting = [ mutex.acquire(), mutex.acquire(), mutex.acquire() ].map(rejection)
    unheard(worker, "rob", name)
    await waitFor(async () => (await mutex.query()).pending.length === 3)
    unheard(worker, "giveBack")
    await mutex.close()
    for (const each of waiting)
        assert.equal((await each).code, "ERR_CLOSED")
    const lock = await locks.tryLock(name)
    assert.notEqual(lock, null)
    await lock.release()
})

test("spm: threads that steal from each other hundreds of times leave nothing behind", async (t) => {
    const name = fresh()
    const workers = await Promise.all([ 1, 2, 3 ].map(() => thread(t, "spm:")))
    for (const worker of workers)
        worker.postMessage([ "steal", name, 300 ])
    const locks = new LockManager("spm:")
    t.after(() => locks.close())
    await Promise.all(workers.map((worker) => worker.told("stolen")))
    // Nothing is left: the fast path is open again, for everybody.
    const lock = await locks.tryLock(name)
    assert.notEqual(lock, null)
    await lock.release()
    assert.ok(!(await locks.query()).held.some((one) => one.name === name))
    await Promise.all(workers.map((worker) => {
        worker.postMessage([ "end" ])
        return once(worker, "exit")
    }))
})

for (const names of [ (name) => name, (name) => [ name, fresh() ] ])
    test(`spm: who has found lock.signal not aborted and listens to it hears of a theft in between, of ${[ names("") ].flat().length} name(s)`, async (t) => {
        const name = fresh()
        const locks = manager(t, { url: () => "spm:" })
        const worker = await thread(t, "spm:")
        const lock = await locks.lock(names(name))
        const heard = []
        lock.signal.addEventListener("abort", () => heard.push("before"))
        assert.equal(lock.signal.aborted, false)
        unheard(worker, "rob", name)
        lock.signal.addEventListener("abort", () => heard.push("after"))
        assert.deepEqual(heard, [ "before" ], "it is aborted in earnest, also for those who do not ask its properties")
        const { aborted, reason } = lock.signal
        assert.deepEqual([ aborted, reason.code ], [ true, "ERR_LOCK_LOST" ])
        assert.throws(() => lock.signal.throwIfAborted(), reason)
        await rejection(lock.release())
        assert.deepEqual(heard, [ "before", "after" ])
        assert.deepEqual([ lock.signal.aborted, lock.signal.reason ], [ true, reason ])
    })

for (const [ first, second ] of [ [ "lock", "lock" ], [ "lock", "acquire" ], [ "acquire", "lock" ] ])
    test(`spm: after an unheard theft from ${first}(), its release leaves the hold of a later ${second}() alone`, async (t) => {
        const name = fresh(), mutex = await opened(t, `spm:${name}`), worker = await thread(t, "spm:")
        const stolen = await mutex[first]() ?? mutex
        unheard(worker, "rob", name)
        unheard(worker, "giveBack")
        const held = await mutex[second]() ?? mutex
        await assert.rejects(stolen.release(), { code: "ERR_LOCK_LOST" })
        assert.equal(await mutex.tryLock(), null)
        await held.release()
    })

test("spm: lock() of a free lock rejects if another thread steals it before the call returns", async (t) => {
    const name = fresh(), mutex = await opened(t, `spm:${name}`), worker = await thread(t, "spm:")
    const taking = mutex.lock()
    unheard(worker, "rob", name)
    await assert.rejects(taking, { code: "ERR_LOCK_LOST" })
    unheard(worker, "giveBack")
})
