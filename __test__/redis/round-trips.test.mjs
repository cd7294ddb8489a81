// What semaphores and busy locks cost on Redis, in round trips and commands.
import assert from "node:assert/strict"
import { test } from "node:test"
import { opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { legacy } from "../support/legacy.mjs"
import { startProxy } from "../support/proxy.mjs"
import { redis } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { semaphoreAt, times } from "./semaphores.mjs"
import { PATIENT } from "./topology.mjs"

watchLeaks()

const NO_LANE = { ...PATIENT, max_hold: 6000 }
const releaseAll = (locks) => Promise.all(locks.map((lock) => lock.release()))

/** A renewal or a pause of the machine only ever adds to a count, so one round within the limit proves it. */
async function atMost (limit, count) {
    const counts = []
    do
        counts.push(await count())
    while (counts.at(-1) > limit && counts.length < 20)
    assert.ok(counts.at(-1) <= limit, `${counts} instead of ${limit}`)
}

async function commands ({ admin }, work) {
    await admin.command("CONFIG", "RESETSTAT")
    await work()
    return Object.values(await admin.commandCounts()).reduce((sum, calls) => sum + calls)
}

test("a burst of requests for permits takes one round trip, and keeps its order", async (t) => {
    const server = await redis(t)
    const proxy = await startProxy(server, t)
    const semaphore = semaphoreAt(t, server.url("", PATIENT, proxy.port), 150)
    const watcher = semaphoreAt(t, server.url("", PATIENT), 150)
    const inOrder = async (burst) => {
        const locks = await burst
        assert.ok(locks.every(({ token }, at) => at === 0 || token > locks[at - 1].token))
        await releaseAll(locks)
    }
    await inOrder(times(150, () => semaphore.lock()))

    proxy.dropReplies()
    const burst = times(150, () => semaphore.lock())
    await waitFor(async () => (await watcher.query()).held.length === 150, { what: "all grants before the first reply" })
    await proxy.pass()
    await inOrder(burst)
})

test("the requests of a burst share the commands of a script", async (t) => {
    const server = await redis(t)
    const semaphore = semaphoreAt(t, server.url("", NO_LANE), 100)
    await atMost(800, async () => {
        const all = await semaphore.lock({ weight: 100 })
        const burst = times(100, () => semaphore.lock())
        await pending(semaphore, 100)
        const count = await commands(server, () => Promise.all([ all.release(), burst ]))
        await releaseAll(await burst)
        return count
    })
})

test("a reader beside other readers takes the short way through both scripts", async (t) => {
    const server = await redis(t)
    const mutex = await opened(t, server.url("catalog", PATIENT)), read = () => mutex.lock({ shared: true })
    const readers = await times(5, read)
    // Each round releases the oldest reader, because the main key expires with the newest one.
    await atMost(23, () => commands(server, async () => {
        readers.push(await read())
        await readers.shift().release()
    }))
    await releaseAll(readers)
    await (await mutex.tryLock()).release()
})

test("a call costs no more commands beside 500 holders than beside 5", async (t) => {
    const server = await redis(t)
    const semaphore = semaphoreAt(t, server.url("", NO_LANE), 1000)
    for (const more of [ 5, 495 ]) {
        await times(more, () => semaphore.lock())
        await atMost(50, () => commands(server, () => semaphore.withLock(() => {})))
    }
})

test("a light request of a first burst stays behind a heavy one, and one release admits all waiters that fit", async (t) => {
    const server = await redis(t)
    const proxy = await startProxy(server, t)
    const near = semaphoreAt(t, server.url("", PATIENT), 10)
    const far = semaphoreAt(t, server.url("", PATIENT, proxy.port), 10)
    const [ large, small ] = [ await near.lock({ weight: 7 }), await near.lock() ]
    const waiters = [ 5, 1, 2, 2 ].map((weight) => far.lock({ weight }))
    await pending(near, 4)
    proxy.freeze()
    await large.release()
    assert.deepEqual((await near.query()).held.map(({ weight }) => weight).sort(), [ 1, 1, 2, 5 ])
    await proxy.pass()
    await small.release()
    await releaseAll(await Promise.all(waiters))
})

for (const [ kind, open ] of Object.entries({
    lock: (t, server, port) => opened(t, server.url("foo", NO_LANE, port)),
    semaphore: (t, server, port) => semaphoreAt(t, server.url("", NO_LANE, port), 1)
})) {
    test(`the next local request for a ${kind} shares the round trip of the release`, async (t) => {
        const server = await redis(t)
        const proxy = await startProxy(server, t)
        const [ far, near ] = [ await open(t, server, proxy.port), await open(t, server) ]
        await far.withLock(() => {})
        const first = await far.lock()
        const next = far.lock()
        await pending(far, 1)
        proxy.dropReplies()
        const released = first.release()
        await waitFor(async () => (await near.query()).held[0]?.token > first.token, { what: "the next grant before any reply" })
        await proxy.pass()
        await released
        await (await next).release()
    })

    test(`another process's waiter for a ${kind} goes before the request behind the release`, async (t) => {
        const server = await redis(t)
        const [ busy, other ] = [ await open(t, server, (await startProxy(server, t)).port), await open(t, server) ]
        const first = await busy.lock()
        const order = []
        const sections = [ busy.withLock(() => order.push("local")), other.withLock(() => order.push("other")) ]
        await pending(busy, 2)
        await Promise.all([ first.release(), ...sections ])
        assert.deepEqual(order, [ "other", "local" ])
    })
}

test("a process of 1.1.2 gets a lock that the callers of one process keep busy", async (t) => {
    const server = await redis(t)
    const proxy = await startProxy(server, t)
    const mutex = await opened(t, server.url("foo", PATIENT, proxy.port))
    const old = legacy(server)
    t.after(() => old.close())
    proxy.delay(2)
    const state = { sections: 0, isOver: false }
    const callers = times(5, async () => {
        while (!state.isOver)
            await mutex.withLock(() => state.sections++)
    })
    await waitFor(() => state.sections > 5, { what: "a busy lock" })
    await waitFor(() => old.tryAcquire("foo"), { what: "a gap", every: 1, timeout: 60_000 }).finally(() => { state.isOver = true })
    assert.notEqual((await mutex.query()).held[0].pid, process.pid)
    await old.release("foo")
    await callers
})
