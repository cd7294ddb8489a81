// Transfers between accounts in Redis. Each transfer locks both accounts in one call, so opposite transfers cannot deadlock.
// The manager takes its settings from the ioredis client that the program has anyway.
//
//     npm install ioredis
//     node examples/transfer.mjs [redis://localhost]
import Redis from "ioredis"
import { LockManager } from "ipc-mutex"

const redis = new Redis(process.argv[2] ?? "redis://localhost", { keyPrefix: "ipc-mutex-example:" })
const locks = LockManager.fromRedis(redis, { parameters: { ttl: 30, connect_timeout: 30 } }) // seconds

const transfer = (from, to, amount) => locks.withLock([ from, to ], { timeout: 20_000 }, async (lock) => {
    const [ source, target ] = (await redis.mget(from, to)).map(Number)
    lock.signal.throwIfAborted()
    await redis.mset(from, source - amount, to, target + amount)
})

await locks.open()
await redis.mset("anna", 100, "ben", 100)
await Promise.all([ transfer("anna", "ben", 70), transfer("ben", "anna", 20), transfer("anna", "ben", 5) ])
console.log("anna:", await redis.get("anna"))
console.log("ben:", await redis.get("ben"))

await redis.del("anna", "ben")
await locks.shutdown()
await redis.quit()

// Prints:
//   anna: 45
//   ben: 155
