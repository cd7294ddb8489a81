// Semaphores with `target.permits` permits. `under` runs a function with one permit; `lock` takes and frees one in two steps.
import { createRequire } from "node:module"

const require = createRequire(import.meta.url)

export async function ours ({ url, permits }) {
    const { LockManager } = require("../../index.js")
    const locks = new LockManager(url), common = locks.semaphore("bench", { permits })
    await locks.open()
    return {
        under: (fn) => common.withLock(fn),
        lock (id) {
            const semaphore = locks.semaphore(id, { permits })
            let hold
            return { acquire: async () => { hold = await semaphore.lock() }, release: () => hold.release() }
        },
        close: () => locks.close()
    }
}

export function asyncMutex ({ permits }) {
    const semaphore = new (require("async-mutex").Semaphore)(permits)
    return { under: (fn) => semaphore.runExclusive(fn) }
}

export async function pLimit ({ permits }) {
    return { under: (await import("p-limit")).default(permits) }
}

export function redisSemaphore ({ host, port, permits }) {
    const { Semaphore } = require("redis-semaphore")
    const redis = new (require("ioredis"))({ host, port })
    return { lock: (id) => new Semaphore(redis, id, permits, { acquireTimeout: 120_000 }), close: () => redis.quit() }
}
