// Spreads shards over the living instances. Each instance holds a permit, so that all can count them, and locks its share of the shards.
import { setTimeout as sleep } from "node:timers/promises"

/**
 * Resolves when a shutdown has begun. `locks.shutdown()` then waits for the calls of `follow`.
 * @template {string | number} T
 * @param {import("ipc-mutex").LockManager} locks
 * @param {T[]} shards
 * @param {(shard: T, term: { signal: AbortSignal, token: bigint }) => Promise<unknown>} follow works until `term.signal` aborts
 */
export async function spreadShards (locks, shards, follow) {
    const instances = locks.semaphore("shards", { permits: Math.min(shards.length, 1000) }) // further instances wait as standbys
    /** @type {Map<T, AbortController>} */
    const mine = new Map()
    /** @type {import("ipc-mutex").Lock | undefined} */
    let permit

    async function hold (/** @type {T} */ shard, /** @type {import("ipc-mutex").Lock} */ lock) {
        const surplus = new AbortController(), signal = AbortSignal.any([ lock.stopping, surplus.signal ])
        mine.set(shard, surplus)
        try {
            await follow(shard, { signal, token: lock.token })
        }
        catch (error) {
            report(error, signal)
        }
        mine.delete(shard)
        await lock.release().catch(console.error)
    }

    async function balance () {
        if (!permit || permit.aborted)
            permit = await instances.lock({ signal: locks.stopping })
        const share = Math.ceil(shards.length / (await instances.query()).held.length)
        for (const surplus of [ ...mine.values() ].slice(share))
            surplus.abort()
        for (const shard of shards) {
            if (mine.size >= share || locks.stopping.aborted)
                return
            const lock = mine.has(shard) ? null : await locks.tryLock(`shard:${shard}`)
            if (lock)
                hold(shard, lock)
        }
    }

    while (!locks.stopping.aborted) {
        await balance().catch((error) => report(error, locks.stopping))
        await sleep(2000, undefined, { signal: locks.stopping }).catch(() => {})
    }
    await permit?.release().catch(console.error)
}

/** Logs an error, unless it only says that `signal` has aborted. */
function report (/** @type {any} */ error, /** @type {AbortSignal} */ signal) {
    if (!signal.aborted || error !== signal.reason && error?.name !== "AbortError")
        console.error(error)
}
