// A service that moves from redlock to ipc-mutex in two rolling deploys. It lets its requests finish before it shuts the manager down.
//
//     npm install ioredis redlock@5.0.0-beta.2
//     STEP=redlock REDIS_URL=redis://localhost PORT=3000 node main.mjs
//
// 1. Deploy STEP=both. 2. When no older process is left, deploy STEP=new.
import { createServer } from "node:http"
import Redis from "ioredis"
import { onShutdown, serverCloser } from "ipc-mutex/shutdown"
import { createLocks } from "./locks.mjs"

const client = new Redis(process.env.REDIS_URL)
const locks = createLocks(client, process.env.STEP)

const deposit = (account) => locks.withLock(`account:${account}`, async (lock) => {
    const balance = Number(await client.get(`balance:${account}`))
    lock.signal?.throwIfAborted()                 // after the two seconds, another process may hold the lock
    await client.set(`balance:${account}`, balance + 1)
})

const server = createServer((request, response) => {
    deposit(request.url.slice(1)).then(() => response.end(), (error) => response.writeHead(503).end(error.message))
})
const closeServer = serverCloser(server)
server.listen(Number(process.env.PORT), "127.0.0.1", () => console.log(`listening on ${server.address().port}`))

onShutdown(async () => {
    await closeServer()
    await locks.shutdown()
    await client.quit()
})
