// An Express service with a leader. A deployment, Ctrl+C or nodemon stops it without a failed request or a blocked lock. fastify.mjs is the same on Fastify.
//
//     npm install express@5 ioredis
//     REDIS_URL=redis://localhost node main.mjs
//     curl --json '{ "amount": 100 }' localhost:3000/payments/ada      # or /deposits/ada, which answers before it pays
import express from "express"
import { onShutdown, serverCloser } from "ipc-mutex/shutdown"
import { once } from "node:events"
import { database, lead, locks, pay } from "./bank.mjs"

const app = express()
app.post("/payments/:account", express.json(), async ({ params, body }, response) => response.json(await pay(params.account, body.amount)))

// This route works on after its response. It answers under the lock, because the call can be refused until then.
// A crash or a lost lock after the answer still loses the deposit. To rule that out, store the deposit before the answer.
app.post("/deposits/:account", express.json(), async ({ params, body }, response) => {
    let status = 202
    try {
        await pay(params.account, body.amount, () => response.sendStatus(status))
    }
    catch (error) {
        console.error(error)
        status = 503
    }
    if (!response.headersSent)
        response.sendStatus(status)
})

const server = app.listen(Number(process.env.PORT ?? 3000), "127.0.0.1")
const closeServer = serverCloser(server)
await once(server, "listening")

onShutdown(async () => {
    console.log("stopping")
    await closeServer()
    await locks.shutdown()
    await database.quit()
})

console.log(`listening on port ${server.address().port}`)
await lead()
