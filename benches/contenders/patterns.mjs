// Three calls of ipc-mutex, each beside what a user of redis-semaphore writes for it. As in calls.mjs, `under(name, fn)` runs a function under a lock.
import { randomUUID } from "node:crypto"
import { once } from "node:events"
import { createRequire } from "node:module"
import { pipelined } from "./calls.mjs"

const require = createRequire(import.meta.url)
const CART_TIME = 600_000

const seatsOf = (name) => Array.from({ length: 6 }, (_, at) => `${name}:${at}`)

/** @param {(locks: object, name: string, fn: (stopping?: AbortSignal) => unknown) => Promise<unknown>} call */
const ours = (call) => ({ url }) => {
    const locks = new (require("../../index.js").LockManager)(url)
    return { under: (name, fn) => call(locks, name, fn), close: () => locks.close() }
}

async function connect ({ host, port }, settings) {
    const redis = new (require("ioredis"))({ host, port, ...settings })
    await once(redis, "ready")
    return redis
}

export const interrupt = ours((locks, name, fn) => locks.withLock(name, { interrupt: true }, (lock) => fn(lock.stopping)))

/**
 * Each call draws a number and publishes it, which stops the calls with a smaller one. After the grant, it checks that its number is still the newest.
 * Unlike ipc-mutex, a holder does not poll. So it is told sooner, but misses a message that is sent while its subscription is down.
 */
export async function publishedInterrupt (target) {
    const { Mutex } = require("redis-semaphore"), [ redis, subscriber ] = await Promise.all([ connect(target), connect(target) ])
    const channel = "interrupts", running = new Map()
    redis.defineCommand("draw", { numberOfKeys: 1, lua: `
        local number = redis.call("INCR", KEYS[1])
        redis.call("EXPIRE", KEYS[1], 600)
        redis.call("PUBLISH", ARGV[1], number .. " " .. ARGV[2])
        return number` })
    subscriber.on("message", (_, message) => {
        const [ number, name ] = message.split(" ")
        for (const call of running.get(name) ?? [])
            if (call.number < Number(number))
                call.stop.abort()
    })
    await subscriber.subscribe(channel)
    return {
        async under (name, fn) {
            const call = { number: await redis.draw(`newest:${name}`, channel, name), stop: new AbortController() }
            const calls = running.getOrInsertComputed(name, () => new Set()).add(call), mutex = new Mutex(redis, name)
            try {
                await mutex.acquire(call.stop.signal)
                if (Number(await redis.get(`newest:${name}`)) !== call.number)
                    throw new Error("interrupted")
                return await fn(call.stop.signal)
            }
            finally {
                calls.delete(call)
                if (calls.size === 0)
                    running.delete(name)
                await mutex.release()
            }
        },
        close: () => Promise.all([ redis.quit(), subscriber.quit() ])
    }
}

/** All callers of a process ask for one key. */
export const coalesce = ours((locks, _, fn) => locks.withLock("key", { coalesce: true }, fn))

/** A map of promises before the lock. Unlike with ipc-mutex, the first caller's timeout or abort fails all. */
export async function mapOfPromises (target) {
    const { under, close } = await pipelined(target), running = new Map()
    return { under: (_, fn) => running.getOrInsertComputed("key", (key) => under(key, fn).finally(() => running.delete(key))), close }
}

export const cart = ours(async (locks, name, fn) => {
    const seats = await locks.tryReserve(seatsOf(name), CART_TIME)
    if (seats === null)
        return
    await fn()
    await seats.release()
})

/** One mutex for each seat, in sorted order and without renewal. After a conflict, it frees what it has. */
export async function cartOfMutexes (target, settings) {
    const { Mutex } = require("redis-semaphore"), redis = await connect(target, settings)
    const options = { lockTimeout: CART_TIME, refreshInterval: 0, acquireAttemptsLimit: 1 }
    return {
        async under (name, fn) {
            const seats = seatsOf(name), taken = []
            for (const seat of seats) {
                const mutex = new Mutex(redis, seat, options)
                if (!await mutex.tryAcquire())
                    break
                taken.push(mutex)
            }
            if (taken.length === seats.length)
                await fn()
            await Promise.all(taken.map((mutex) => mutex.release()))
        },
        close: () => redis.quit()
    }
}

export const pipelinedCart = (target) => cartOfMutexes(target, { enableAutoPipelining: true })

/** One script takes all seats, and one frees them. On a Redis Cluster, the seats would have to share a slot. */
export async function cartInLua (target) {
    const redis = await connect(target)
    redis.defineCommand("take", { lua: `
        if redis.call("EXISTS", unpack(KEYS)) > 0 then return 0 end
        for _, key in ipairs(KEYS) do redis.call("SET", key, ARGV[1], "PX", ARGV[2]) end
        return 1` })
    redis.defineCommand("free", { lua: `
        for _, key in ipairs(KEYS) do
            if redis.call("GET", key) == ARGV[1] then redis.call("DEL", key) end
        end` })
    return {
        async under (name, fn) {
            const seats = seatsOf(`seat:${name}`), owner = randomUUID()
            if (!await redis.take(seats.length, seats, owner, CART_TIME))
                return
            await fn()
            await redis.free(seats.length, seats, owner)
        },
        close: () => redis.quit()
    }
}
