// A service with a cache in Redis. However many requests miss a report, one instance computes it, and each instance takes one lock.
//
//     npm install express@5 ioredis
//     node main.mjs redis://localhost
//     curl --parallel 'localhost:3000/reports/42?request=[1-50]'
//     curl -X PUT --json '{ "title": "Sales" }' localhost:3000/reports/42
import express from "express"
import Redis from "ioredis"
import { LockManager } from "ipc-mutex"
import { onShutdown, serverCloser } from "ipc-mutex/shutdown"
import { createServer } from "node:http"
import { setTimeout as sleep } from "node:timers/promises"

const cache = new Redis(process.argv[2] ?? "redis://localhost"), locks = LockManager.fromRedis(cache, { maxPending: 100 })
const app = express()

// Stands in for your database.
const titles = { read: (key) => cache.get(`title:${key}`), save: (key, title) => cache.set(`title:${key}`, title) }

async function fill (key, signal) {
    console.log(`computes ${key}`)
    const report = `${await titles.read(key) ?? "Untitled"}, computed by process ${process.pid}`
    await sleep(300, undefined, { signal }) // stands in for a slow query
    signal.throwIfAborted() // without the lock, the title may have changed
    await cache.set(key, report, "EX", 600)
    return report
}

app.get("/reports/:id", async ({ params }, response) => {
    // The key has all that the result depends on. Another instance may have filled it while this one waited for the lock.
    const key = `report:${params.id}`, options = { coalesce: true, timeout: 15_000, maxHold: 10_000 }
    const report = await cache.get(key) ?? await locks.withLock(key, options, async (lock) => await cache.get(key) ?? fill(key, lock.signal))
    response.json({ report })
})

// Without the lock, a fill that has read the old title could store its report after the delete.
app.put("/reports/:id", express.json(), async ({ params, body }, response) => {
    if (typeof body?.title !== "string")
        return response.status(400).json({ error: "give a title" })
    const key = `report:${params.id}`
    await locks.withLock(key, { timeout: 15_000 }, async (lock) => {
        await cache.del(key) // first, so that a crash between the two steps leaves no stale report
        lock.signal.throwIfAborted()
        await titles.save(key, body.title)
    })
    response.sendStatus(204)
})

const server = createServer(app), closeServer = serverCloser(server)
onShutdown(async () => {
    console.log("stopping")
    await closeServer()
    await locks.shutdown()
    await cache.quit()
})
server.listen(Number(process.env.PORT ?? 3000), "127.0.0.1", () => console.log(`listening on port ${server.address().port}`))
