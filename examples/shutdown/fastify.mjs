// The service of main.mjs on Fastify.
//
//     npm install fastify ioredis
//     REDIS_URL=redis://localhost node fastify.mjs
import Fastify from "fastify"
import { onShutdown, serverCloser } from "ipc-mutex/shutdown"
import { database, lead, locks, pay } from "./bank.mjs"

const app = Fastify()
app.post("/payments/:account", ({ params, body }) => pay(params.account, body.amount))
app.post("/deposits/:account", async ({ params, body }, reply) => {
    let status = 202, isAccepted = false // reply.sent stays false while an onSend hook runs
    try {
        await pay(params.account, body.amount, () => {
            isAccepted = true
            reply.code(status).send() // under the lock, because the call can be refused until then
        })
    }
    catch (error) {
        console.error(error)
        status = 503
    }
    return isAccepted ? reply : reply.code(status).send()
})
app.addHook("onClose", () => database.quit()) // as the plugin of a database does

const closeServer = serverCloser(app.server)
// Give an address. For "localhost", Fastify can open a second server, which app.server does not cover.
await app.listen({ port: Number(process.env.PORT ?? 3000), host: "127.0.0.1" })

onShutdown(async () => {
    console.log("stopping")
    await closeServer()
    await locks.shutdown()
    await app.close()
})

console.log(`listening on port ${app.server.address().port}`)
await lead()
