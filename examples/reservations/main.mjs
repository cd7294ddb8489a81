// An HTTP server that books one export per account, and queues it. worker.mjs runs the export and ends the booking. Both may restart in between.
//
//     npm install express@5 bullmq ioredis
//     REDIS_URL=redis://localhost node main.mjs
//     REDIS_URL=redis://localhost node worker.mjs
//     curl --json '{ "account": "ada" }' localhost:3000/exports      # 202, and 409 until the export is done
import { Queue } from "bullmq"
import express from "express"
import { onShutdown, serverCloser } from "ipc-mutex/shutdown"
import { once } from "node:events"
import { LONGEST, connection, locks, nameOf } from "./exports.mjs"

const queue = new Queue("exports", { connection })

const app = express()
app.post("/exports", express.json(), async ({ body }, response) => {
    const account = body?.account
    if (typeof account !== "string")
        return response.status(400).json({ error: "account must be a string" })
    const booked = await locks.tryReserve(nameOf(account), LONGEST)
    if (booked === null)
        return response.status(409).json({ error: "an export is under way" })
    try {
        await queue.add("export", { account, owner: booked.owner })
    }
    catch (error) {
        // If the job was queued all the same, the worker finds no reservation and skips it.
        await booked.release()
        throw error
    }
    response.status(202).json({ until: booked.expires })
})

const server = app.listen(Number(process.env.PORT ?? 3000), "127.0.0.1")
const closeServer = serverCloser(server)
await once(server, "listening")

onShutdown(async () => {
    console.log("stopping")
    await closeServer()
    await Promise.all([ queue.close(), locks.shutdown() ])
    await connection.quit()
})

console.log(`listening on port ${server.address().port}`)
