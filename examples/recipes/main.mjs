// A box office with the recipes of docs/recipes.md: a webhook, an access token, health routes, a streamed chat, a task once per release,
// a resumed upload, and seats that are reserved together. move.mjs takes its locks to another store.
//
//     npm install express@5 ioredis
//     PREFIX=shop: VERSION=1.0.0 IPC_MUTEX_URL=redis://localhost REDIS_URL=redis://localhost node main.mjs
//     curl localhost:3000/health/server      # also /health/billing and /health/report
//     curl --json '{ "id": "evt_1", "subscription": "sub_1" }' localhost:3000/webhook
//     curl localhost:3000/provider
//     curl -X POST localhost:3000/chats/ada
//     curl -X PATCH --data hello 'localhost:3000/uploads/poster?offset=0'
//     curl --json '{ "owner": "ada", "seats": [ "seat:1", "seat:2" ] }' localhost:3000/bookings
import express from "express"
import { LockManager } from "ipc-mutex"
import { onShutdown, serverCloser } from "ipc-mutex/shutdown"
import { createServer } from "node:http"
import { addAbortSignal } from "node:stream"
import { pipeline } from "node:stream/promises"
import { SEATS, append, database, handledEvents, journal, savedToken } from "./database.mjs"
import { addHealthRoutes } from "./health.mjs"
import { oncePerRelease } from "./release.mjs"
import { streamWithLock } from "./stream.mjs"
import { tokenGetter } from "./token.mjs"
import { oncePerEvent } from "./webhook.mjs"

const { IPC_MUTEX_URL = "redis://localhost", PREFIX = "", VERSION = "1.0.0", SCHEDULE = "0 3 * * *", PORT = 3000 } = process.env
const DAY = 24 * 3_600_000, BOOKING = 30 * 60_000

const locks = new LockManager(IPC_MUTEX_URL, { prefix: PREFIX, maxPending: 100 })

/** Stands in for the work of a job, a task, an event or a chat. */
const work = (entry) => locks.withLock("ledger", { timeout: 20_000 }, ({ token }) => append(entry, token))

const app = express()
addHealthRoutes(app, locks)

const isId = (value) => typeof value === "string" && /^[\w-]{1,200}$/.test(value)

// A real route checks the sender's signature first. After an error, Express answers 500, and the sender delivers again.
app.post("/webhook", express.json(), async ({ body }, response) => {
    const { id, subscription } = body ?? {}
    if (!isId(id) || subscription !== undefined && !isId(subscription))
        return response.status(400).json({ error: "give the id of the event, and of its subscription if it has one" })
    await oncePerEvent(locks, handledEvents, id, () => work(`event ${id}`), subscription ? [ `subscription:${subscription}` ] : [])
    response.sendStatus(204)
})

const getToken = tokenGetter(locks, "token", savedToken, async (old) => {
    await work(`refresh ${old.serial}`) // stands in for the request to the provider
    return { serial: old.serial + 1, accessToken: `access-${old.serial + 1}`, expiresAt: Date.now() + DAY }
})

// A real route calls the provider's API with the token. After a 401, it retries once with getToken(token).
app.get("/provider", async (_request, response) => response.send(`used token ${(await getToken()).serial}`))

app.post("/chats/:id", async ({ params, query }, response) => {
    const key = `chat:${params.id}`, client = new AbortController()
    response.on("close", () => client.abort())
    // A route of Next.js or Hono passes its request's signal, and returns this Response.
    const { status, headers, body } = await streamWithLock(locks, key, client.signal, async function* (lock) {
        const turn = Number(await database.get(key)) + 1
        yield { turn }
        await work(key)
        lock.signal.throwIfAborted()
        await database.set(key, turn)
        yield "saved"
    }, { ifAvailable: query.wait === "false" })
    await pipeline(body, response.writeHead(status, Object.fromEntries(headers)))
})

// A later request for the same upload disconnects this one, and so does SIGTERM. A real route also limits the size.
app.patch("/uploads/:id", async (request, response) => {
    const key = `upload:${request.params.id}`
    const status = await locks.withLock(key, { interrupt: true, timeout: 20_000, signal: locks.stopping }, async (lock) => {
        if (Number(request.query.offset) !== await database.strlen(key))
            return 409
        for await (const chunk of addAbortSignal(lock.stopping, request)) {
            lock.signal.throwIfAborted()
            await database.append(key, chunk)
        }
        return 200
    }).catch((error) => error === locks.stopping.reason ? 503 : Promise.reject(error))
    response.status(status).json({ offset: await database.strlen(key) })
})

app.post("/bookings", express.json(), async ({ body }, response) => {
    const { owner, seats } = body ?? {}
    if (typeof owner !== "string" || owner === "" || !Array.isArray(seats) || seats.length === 0 || !seats.every((seat) => SEATS.includes(seat)))
        return response.status(400).json({ error: "give an owner and a list of seats" })
    response.sendStatus(await locks.tryReserve(seats, BOOKING, { owner }) ? 201 : 409)
})

const server = createServer(app), closeServer = serverCloser(server)

process.env.SHUTDOWN_TIMEOUT ||= "35000" // the deadline, well after the locks' timeout of 20 s

// Before the release's task, so that a signal lets the task finish.
onShutdown(async () => {
    console.log("stopping")
    await closeServer()
    await locks.shutdown()
    await database.quit()
})

if (await oncePerRelease(locks, journal, VERSION, () => work(`release ${VERSION}`))) {
    const nightly = { cron: SCHEDULE, timeZone: "UTC", onError: console.error }
    locks.schedule("billing", { ...nightly, retry: true }, () => work("billing"))
    locks.schedule("report", nightly, () => work("report"))
    server.listen(Number(PORT), "127.0.0.1", () => console.log(`listening on port ${server.address().port}`))
}
