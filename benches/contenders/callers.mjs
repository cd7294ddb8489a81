// As in calls.mjs, for each way to take a lock. `build` is the folder of the ipc-mutex to measure.
import { once } from "node:events"
import { createRequire } from "node:module"
import { join } from "node:path"

const require = createRequire(import.meta.url)
/** No call reaches it. */
const TIMEOUT = 600_000

/** @param {(locks: object, target: object) => (name: string, fn: () => unknown) => Promise<unknown>} underOf */
const ours = (underOf) => (target) => {
    const locks = new (require(join(target.build, "index.js")).LockManager)(target.url)
    return { under: underOf(locks, target), close: () => locks.close() }
}

export const withLock = ours((locks) => (name, fn) => locks.withLock(name, fn))

export const withSignal = ours((locks) => {
    const { signal } = new AbortController()
    return (name, fn) => locks.withLock(name, { timeout: TIMEOUT, signal }, fn)
})

export const lock = ours((locks) => async (name, fn) => {
    const held = await locks.lock(name)
    try {
        await fn()
    }
    finally {
        await held.release()
    }
})

export const awaitUsing = ours((locks) => async (name, fn) => {
    // eslint-disable-next-line no-unused-vars
    await using held = await locks.lock(name)
    await fn()
})

export const tryLock = ours((locks) => async (name, fn) => {
    const held = await locks.tryLock(name)
    if (held === null)
        return
    try {
        await fn()
    }
    finally {
        await held.release()
    }
})

export const permit = ours((locks, { permits }) => {
    const semaphore = locks.semaphore("bench", { permits })
    return (_, fn) => semaphore.withLock(fn)
})

/** One lock for all names. */
export const reader = ours((locks) => (_, fn) => locks.withLock("bench", { shared: true }, fn))

/** It has a timeout, but takes no signal. */
export function asyncLock () {
    const locks = new (require("async-lock"))({ maxPending: Infinity }), { signal } = new AbortController()
    return {
        under (name, fn) {
            signal.throwIfAborted()
            return locks.acquire(name, fn, { timeout: TIMEOUT })
        }
    }
}

/** One lock for all names. */
export function asyncMutexAcquire () {
    const mutex = new (require("async-mutex").Mutex)()
    return {
        async under (_, fn) {
            const release = await mutex.acquire()
            try {
                await fn()
            }
            finally {
                release()
            }
        }
    }
}

/** It keeps a mutex for each name. `tryAcquire()` sets a timer for each call. */
export function asyncMutexTry () {
    const { Mutex, tryAcquire } = require("async-mutex"), mutexes = new Map()
    return {
        async under (name, fn) {
            const release = await tryAcquire(mutexes.getOrInsertComputed(name, () => new Mutex())).acquire().catch(() => null)
            if (release === null)
                return
            try {
                await fn()
            }
            finally {
                release()
            }
        }
    }
}

export async function pLimit ({ permits }) {
    const limit = (await import("p-limit")).default(permits)
    return { under: (_, fn) => limit(fn) }
}

/** redis-semaphore has no shared lock. The nearest is a semaphore with a permit for each caller. Its ioredis is pipelined, as in calls.mjs. */
export async function redisReader ({ host, port, permits }) {
    const redis = new (require("ioredis"))({ host, port, enableAutoPipelining: true }), { Semaphore } = require("redis-semaphore")
    await once(redis, "ready")
    return {
        async under (_, fn) {
            const semaphore = new Semaphore(redis, "bench", permits)
            await semaphore.acquire()
            try {
                await fn()
            }
            finally {
                await semaphore.release()
            }
        },
        close: () => redis.quit()
    }
}
