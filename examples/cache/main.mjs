// A service with a cache in Redis. However many requests miss a report, one instance computes it, and each instance takes one lock.
//
//     npm install express@5 ioredis
//     node main.mjs redis://localhost
//     curl --parallel 'localhost:3000/reports/42?request=[1-50]'
import express from "express"
import Redis from "ioredis"
import { LockManager } from "ipc-mutex"
import { onShutdown, serverCloser } from "ipc-mutex/shutdown"
import { createServer } from "node:http"
import { setTimeout as sleep } from "node:timers/promises"

const cache = new Redis(process.argv[2] ?? "redis://localhost"), locks = LockManager.fromRedis(cache, { maxPending: 5 })
const app = express()

async function fill (key, signal) {
    console.log(`computes ${key}`)
    await sleep(300, undefined, { signal }) // stands in for a slow query
    const report = `${key}, computed by process ${process.pid}`
    await cache.set(key, report, "EX", 600)
    return report
}

app.get("/reports/:id", async ({ params }, response) => {
    // The key has all that the result depends on. Another instance may have filled it while this one waited for the lock.
    const key = `report:${params.id}`, options = { coalesce: true, timeout: 15_000, maxHold: 10_000 }
    const report = await cache.get(key) ?? await locks.withLock(key, options, async (lock) => await cache.get(key) ?? fill(key, lock.signal))
    response.json({ report })
})

const server = createServer(app), closeServer = serverCloser(server)
onShutdown(async () => {
    console.log("stopping")
    await closeServer()
    await locks.shutdown()
    await cache.quit()
})
server.listen(Number(process.env.PORT ?? 3000), "127.0.0.1", () => console.log(`listening on port ${server.address().port}`))
