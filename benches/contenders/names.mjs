// One lock per record, within one thread: each contender runs a function under the lock of a name.
import { createRequire } from "node:module"
import * as redis from "./redis.mjs"

const require = createRequire(import.meta.url)

/** What nobody can be quicker than who lets his caller await once. */
export function floor () {
    return { excludes: false, under: async (name, fn) => fn() }
}

/** @param {{ url: string }} target of a manager */
export function ours ({ url }) {
    const { LockManager } = require("../../index.js")
    const locks = new LockManager(url)
    return { under: (name, fn) => locks.withLock(name, fn), close: () => locks.close() }
}

/** The same with 8 names in turn, which a manager keeps open. */
export function fewNames (target) {
    const { under, close } = ours(target), names = Array.from({ length: 8 }, (_, at) => `few:${at}`)
    let last = 0
    return { under: (name, fn) => under(name === "proof" ? name : names[++last % names.length], fn), close }
}

/** Calls with options that the shortcut of `spm:` does not take. */
const withOptions = (options) => ({ url }) => {
    const { LockManager } = require("../../index.js")
    const locks = new LockManager(url)
    return { under: (name, fn) => locks.withLock(name, options, fn), close: () => locks.close() }
}
export const withSignal = withOptions({ signal: new AbortController().signal })
export const withMaxHold = withOptions({ maxHold: 60_000 })

/** It forgets a key by itself. */
export function asyncLock () {
    const AsyncLock = require("async-lock")
    const lock = new AsyncLock({ maxPending: Infinity })
    return { under: (name, fn) => lock.acquire(name, fn) }
}

/** A mutex for each key, forgotten when nobody uses it, as its users write it. */
export function asyncMutex () {
    const { Mutex } = require("async-mutex")
    const mutexes = new Map()
    return { async under (name, fn) {
        let entry = mutexes.get(name)
        if (entry === undefined)
            mutexes.set(name, entry = { mutex: new Mutex(), users: 0 })
        entry.users++
        try {
            return await entry.mutex.runExclusive(fn)
        }
        finally {
            if (--entry.users === 0)
                mutexes.delete(name)
        }
    } }
}

/** Those of Node.js 24, which are the Web Locks API. */
export function webLocks () {
    const { locks } = require("node:worker_threads")
    return { under: (name, fn) => locks.request(name, fn) }
}

/** Mutexes that are open, taken in turn: what the first use of a name should not be slower than. One alone would always find its keys in the caches. */
export async function openMutexes ({ url }) {
    const { Mutex } = require("../../index.js")
    const mutexes = Array.from({ length: 100 }, (_, at) => new Mutex(`${url}bench${at}`))
    await Promise.all(mutexes.map((mutex) => mutex.open()))
    let last = 0
    return {
        under: (name, fn) => mutexes[name === "proof" ? 0 : ++last % mutexes.length].withLock(fn),
        close: () => Promise.all(mutexes.map((mutex) => mutex.close()))
    }
}

/** A lock of a package for each function, as its users make it for a key. */
async function byKey (connecting) {
    const { lock, close } = await connecting
    return { close, async under (name, fn) {
        const its = lock(name)
        await its.acquire()
        try {
            return await fn()
        }
        finally {
            await its.release()
        }
    } }
}

export const redlock5 = (target) => byKey(redis.redlock5(target))
export const redisSemaphore = (target) => byKey(redis.redisSemaphore(target))
