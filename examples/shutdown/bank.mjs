// The work of the service: payments under a lock per account, and a leader.
import Redis from "ioredis"
import { LockManager } from "ipc-mutex"
import { once } from "node:events"

const { REDIS_URL = "redis://localhost" } = process.env
export const database = new Redis(REDIS_URL)
export const locks = new LockManager(REDIS_URL)

/** Calls `onLocked` once it has the lock, before it pays. */
export const pay = (account, amount, onLocked) => locks.withLock(`account:${account}`, async (lock) => {
    onLocked?.()
    const balance = Number(await database.get(`balance:${account}`)) + Number(amount)
    lock.signal.throwIfAborted()
    await database.set(`balance:${account}`, balance)
    return { balance }
})

export const lead = () => locks.lead("auditor", { retry: true }, async (term) => {
    console.log("leading")
    if (!term.signal.aborted) // the term can end during any step that you await above
        await once(term.signal, "abort") // a real leader works until then
    await database.incr("finished-terms")
})
