// What the server and the worker share.
import Redis from "ioredis"
import { LockManager } from "ipc-mutex"
import { setTimeout as sleep } from "node:timers/promises"

const { REDIS_URL = "redis://localhost", LOCKS_URL = REDIS_URL, WAREHOUSE_URL } = process.env

export const connection = new Redis(REDIS_URL, { maxRetriesPerRequest: null })
export const locks = new LockManager(LOCKS_URL)

/** How long a job may wait in the queue, and then run. If the job is lost, the account can export again after this time. */
export const LONGEST = 30 * 60_000

export const nameOf = (account) => `export:${account}`

/** Stands for your work. The warehouse can refuse a `token` that is smaller than one it has seen. */
export async function runExport (account, token) {
    if (WAREHOUSE_URL === undefined)
        return await sleep(10_000)
    const response = await fetch(WAREHOUSE_URL, { method: "POST", body: JSON.stringify({ account, token: String(token) }) })
    if (!response.ok)
        throw new Error(`the warehouse answered ${response.status}`)
}
