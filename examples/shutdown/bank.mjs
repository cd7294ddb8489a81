// The work of the service: payments under a lock per account, and a leader.
import Redis from "ioredis"
import { LockManager } from "ipc-mutex"
import { once } from "node:events"

const { REDIS_URL = "redis://localhost" } = process.env
export const database = new Redis(REDIS_URL)
export const locks = new LockManager(REDIS_URL)

export const pay = (account, amount) => locks.withLock(`account:${account}`, async () => {
    const balance = Number(await database.get(`balance:${account}`)) + Number(amount)
    await database.set(`balance:${account}`, balance)
    return { balance }
})

export const lead = () => locks.lead("auditor", { retry: true }, async ({ signal }) => {
    console.log("leading")
    await once(signal, "abort") // a real leader works until then
    await database.incr("finished-terms")
})
