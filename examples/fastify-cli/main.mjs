// A Fastify plugin with a route and an hourly job, for the launcher `fastify start`. At SIGTERM, both finish before the database closes.
//
//     npm install fastify fastify-cli @fastify/redis
//     REDIS_URL=redis://localhost node_modules/.bin/fastify start --close-grace-delay 25000 main.mjs &
//     curl -X POST localhost:3000/cart
//
// The launcher handles the signal itself, so do not call onShutdown(). It exits after --close-grace-delay, which is only 500 ms by default.
import redis from "@fastify/redis"
import { LockManager } from "ipc-mutex"

const { REDIS_URL = "redis://localhost", SCHEDULE = "0 * * * *" } = process.env

export default async function (app, _options) { // the launcher requires both parameters
    await app.register(redis, { url: REDIS_URL }) // your database

    const locks = new LockManager(REDIS_URL, { prefix: "shop:" })
    // Fastify answers the requests in flight, and then calls the onClose hooks in reverse order. So add this hook after the database's plugin.
    app.addHook("onClose", async () => {
        console.log("stopping")
        await locks.shutdown()
    })

    app.post("/cart", () => locks.withLock("cart", async () => ({ items: await app.redis.incr("items") })))

    locks.schedule("report", { cron: SCHEDULE, timeZone: "UTC", retry: true }, async () => {
        await locks.withLock("stock", () => app.redis.incr("reports")) // stands in for your work
    })
}
