// Runs the exports that main.mjs has booked, and ends their reservations.
import { Worker } from "bullmq"
import { onShutdown } from "ipc-mutex/shutdown"
import { LONGEST, connection, locks, nameOf, runExport } from "./exports.mjs"

const worker = new Worker("exports", async ({ data: { account, owner } }) => {
    const reservation = await locks.reservation(nameOf(account), { owner })
    // The job has waited too long, or is a repetition. A later request may have the name by now.
    if (reservation === null)
        return console.log(`skipped ${account}`)
    try {
        await reservation.extend(LONGEST)
        await runExport(account, reservation.token)
    }
    finally {
        // If your jobs have several attempts, release only after a success or the last attempt.
        await reservation.release()
    }
    console.log(`exported ${account}`)
}, { connection, concurrency: 4 })
worker.on("failed", (job, error) => console.log(`failed ${job?.data.account}: ${error.message}`))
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
