// As in calls.mjs, but `under(name, fn)` takes a name for a fixed time, runs the function, and frees the name.
import { createRequire } from "node:module"

const require = createRequire(import.meta.url)
const LENGTH = 60_000

export function manager ({ url }) {
    const locks = new (require("../../index.js").LockManager)(url)
    return {
        locks,
        async under (name, fn) {
            const reservation = await locks.reserve(name, LENGTH)
            await fn()
            await reservation.release()
        },
        close: () => locks.close()
    }
}

/** A mutex of redis-semaphore that is not renewed. */
export async function pipelinedMutex ({ host, port }) {
    const { Mutex } = require("redis-semaphore"), redis = new (require("ioredis"))({ host, port, enableAutoPipelining: true })
    return {
        async under (name, fn) {
            const mutex = new Mutex(redis, name, { lockTimeout: LENGTH, refreshInterval: 0 })
            await mutex.acquire()
            await fn()
            await mutex.release()
        },
        close: () => redis.quit()
    }
}

async function verrou (store, close) {
    const locks = new (await import("@verrou/core")).LockFactory(store.factory())
    return { under: (name, fn) => locks.createLock(name, LENGTH).run(fn), close }
}

export async function verrouRedis ({ host, port }, settings) {
    const { redisStore } = await import("@verrou/core/drivers/redis"), connection = new (require("ioredis"))({ host, port, ...settings })
    return verrou(redisStore({ connection }), () => connection.quit())
}

export const verrouPipelined = (target) => verrouRedis(target, { enableAutoPipelining: true })

/** A pool of the default size, ten connections. */
export async function verrouPostgres ({ host, port, user, database }) {
    const { knexStore } = await import("@verrou/core/drivers/knex")
    const connection = require("knex")({ client: "pg", connection: { host, port, user, database } })
    return verrou(knexStore({ connection }), () => connection.destroy())
}
