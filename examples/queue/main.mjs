// A worker of BullMQ that runs one job per tenant at a time, however many workers there are.
//
//     npm install bullmq ioredis
//     REDIS_URL=redis://localhost node main.mjs
//
// Add jobs with: new Queue("imports", { connection }).add("import", { tenant: "ada" })
import { DelayedError, Worker } from "bullmq"
import Redis from "ioredis"
import { LockManager } from "ipc-mutex"
import { onShutdown } from "ipc-mutex/shutdown"
import { setTimeout as sleep } from "node:timers/promises"

const { REDIS_URL = "redis://localhost", LOCKS_URL = REDIS_URL, POSTPONE_MS = 1000, IMPORT_URL } = process.env

const connection = new Redis(REDIS_URL, { maxRetriesPerRequest: null })
const locks = new LockManager(LOCKS_URL)

/** Stands for your work. Make it idempotent, because BullMQ repeats the job of a crashed worker. Do not return null, which means a busy tenant. */
async function runImport (data, signal) {
    if (IMPORT_URL === undefined)
        return await sleep(5000, undefined, { signal })
    const response = await fetch(IMPORT_URL, { method: "POST", body: JSON.stringify(data), signal })
    if (!response.ok)
        throw new Error(`the import has failed with status ${response.status}`)
}

const worker = new Worker("imports", async (job, token) => {
    const result = await locks.withLock(`tenant:${job.data.tenant}`, { ifAvailable: true }, (lock) => runImport(job.data, lock.signal))
    if (result === null) {
        // The tenant is busy, and waiting would occupy a slot of this worker. A postponed job keeps its attempts, but a later job can overtake it.
        await job.moveToDelayed(Date.now() + Number(POSTPONE_MS), token)
        throw new DelayedError()
    }
}, { connection, concurrency: 2 })
worker.on("completed", (job) => console.log(`completed ${job.id}`))
worker.on("failed", (job, error) => console.log(`failed ${job?.id}: ${error.message}`))
worker.on("error", (error) => console.error(error))

// The worker takes no further job, whatever the shutdown does first.
locks.stopping.addEventListener("abort", () => worker.close())

onShutdown(async () => {
    console.log("stopping")
    await worker.close() // waits for the running jobs
    await locks.shutdown()
    await connection.quit()
})

console.log("working")
