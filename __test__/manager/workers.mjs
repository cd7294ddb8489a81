// The subject "workers" of web-platform-tests: what one thread has, all see; what a thread had that ends, is free.
import { test } from "node:test"
import assert from "node:assert/strict"
import { Worker } from "node:worker_threads"
import { waitFor } from "../support/waiting.mjs"
import { fresh, manager } from "../support/manager/world.mjs"

const program = new URL("./thread.mjs", import.meta.url)

/** A thread that does what it is told, see thread.mjs. */
export async function thread (t, url) {
    const worker = new Worker(program, { workerData: { url } })
    t.after(() => worker.terminate())
    worker.said = []
    worker.on("message", (message) => worker.said.push(message))
    worker.told = (message) => waitFor(() => worker.said.includes(message), { what: `"${message}" of a thread that said ${worker.said}` })
    await worker.told("ready")
    return worker
}

export function workers (world) {
    test("a lock of one thread excludes the others, and query shows all threads", async (t) => {
        const locks = manager(t, world)
        const name = `${fresh()} x`
        const worker = await thread(t, world.url(""))
        worker.postMessage([ "hold", name ])
        await worker.told("held")
        assert.equal(await locks.request(name, { ifAvailable: true }, (lock) => lock), null)
        const { held } = await locks.query()
        const ours = held.filter((lock) => lock.name === name)
        assert.deepEqual(ours.map(({ mode, thread: number, pid }) => [ mode, number, pid ]), [ [ "exclusive", worker.threadId, process.pid ] ])
        const waiting = locks.request(name, () => "mine")
        worker.postMessage([ "wait", name ])
        await waitFor(async () => (await locks.query()).pending.filter((lock) => lock.name === name).length === 2)
        const { pending } = await locks.query()
        assert.equal(new Set(pending.filter((lock) => lock.name === name).map(({ clientId }) => clientId)).size, 2)
        worker.postMessage([ "release" ])
        assert.equal(await waiting, "mine")
        await worker.told("granted")
    })

    test("a thread that ends frees its lock, and leaves the queue", async (t) => {
        const locks = manager(t, world)
        const name = fresh()
        const [ holder, waiter ] = [ await thread(t, world.url("")), await thread(t, world.url("")) ]
        holder.postMessage([ "hold", name ])
        await holder.told("held")
        waiter.postMessage([ "wait", name ])
        await waitFor(async () => (await locks.query()).pending.some((lock) => lock.name === name))
        const ours = locks.request(name, () => "mine")
        await waiter.terminate()
        await holder.terminate()
        assert.equal(await ours, "mine")
        assert.ok((await locks.query()).held.every((lock) => lock.name !== name))
    })

    test("a lock is stolen from another thread, which hears of it", async (t) => {
        const name = fresh()
        const worker = await thread(t, world.url(""))
        worker.postMessage([ "hold", name ])
        await worker.told("held")
        await manager(t, world).request(name, { steal: true }, () => worker.told("lost ERR_LOCK_LOST"))
    })
}
