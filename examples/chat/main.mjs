// A chat service that streams one answer per conversation at a time. A new message, the stop button and SIGTERM each end the running answer,
// which saves what it has before the next one begins. Any instance can get any request.
//
//     npm install express@5 ioredis
//     node main.mjs redis://localhost
//     curl -N --json '{ "text": "hello" }' localhost:3000/chats/ada            # with ?queue, it waits for the running answer
//     curl -X POST localhost:3000/chats/ada/stop
//     curl localhost:3000/chats/ada
import express from "express"
import Redis from "ioredis"
import { LockManager } from "ipc-mutex"
import { onShutdown, serverCloser } from "ipc-mutex/shutdown"
import { createServer } from "node:http"
import { setTimeout as sleep } from "node:timers/promises"

const { PORT = 3000, WORDS = 100 } = process.env
const redis = new Redis(process.argv[2] ?? "redis://localhost"), locks = LockManager.fromRedis(redis, { maxPending: 20 })
const app = express()

/** Stands in for a language model. */
async function* generate (history, signal) {
    for (let word = 1; word <= Number(WORDS); word++)
        yield await sleep(100, `${history.length}.${word} `, { signal })
}

async function answer (id, lock, response) {
    let text = ""
    try {
        for await (const word of generate(await redis.lrange(`history:${id}`, 0, -1), lock.stopping)) {
            text += word
            response.write(word)
        }
    }
    catch (error) {
        if (!lock.stopping.aborted)
            throw error
    }
    lock.signal.throwIfAborted() // after an interrupt or SIGTERM, the lock is still ours
    await redis.rpush(`history:${id}`, `answer: ${text}`)
    return lock.stopping.reason?.code ?? "complete"
}

app.post("/chats/:id", express.json(), async ({ params: { id }, query, body }, response) => {
    if (typeof body?.text !== "string")
        return response.status(400).json({ error: "give a text" })
    // Saved before the call, because an interrupt or a shutdown drops a call that still waits.
    await redis.rpush(`history:${id}`, `message: ${body.text}`)
    response.type("text")
    try {
        const options = { interrupt: query.queue === undefined, interruptible: true, signal: locks.stopping }
        response.end(await locks.withLock(`chat:${id}`, options, (lock) => answer(id, lock, response)))
    }
    catch (error) {
        if (error.code !== "ERR_INTERRUPTED" && error !== locks.stopping.reason)
            throw error
        response.status(409).end(error.code) // saved, but not answered
    }
})

app.post("/chats/:id/stop", async ({ params: { id } }, response) => {
    await locks.interrupt(`chat:${id}`)
    response.sendStatus(204)
})

app.get("/chats/:id", async ({ params: { id } }, response) => response.json(await redis.lrange(`history:${id}`, 0, -1)))

const server = createServer(app), closeServer = serverCloser(server)
onShutdown(async () => {
    console.log("stopping")
    await closeServer()
    await locks.shutdown()
    await redis.quit()
})
server.listen(Number(PORT), "127.0.0.1", () => console.log(`listening on port ${server.address().port}`))
