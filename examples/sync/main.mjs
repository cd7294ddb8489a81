// A sync per tenant that can be cancelled, runs once more if it was requested meanwhile, and resumes after a deploy.
// See docs/recipes.md#a-sync-that-can-be-cancelled.
//
//     npm install express@5 pg
//     export DATABASE_URL=postgres://localhost/app IPC_MUTEX_URL=postgres://localhost/app
//     psql $DATABASE_URL -f schema.sql && node main.mjs
//     curl -X POST localhost:3000/syncs/ada
//     curl -X DELETE localhost:3000/syncs/ada
import express from "express"
import { LockManager } from "ipc-mutex"
import { onShutdown, serverCloser } from "ipc-mutex/shutdown"
import { createServer } from "node:http"
import { setTimeout as sleep } from "node:timers/promises"
import pg from "pg"
import { startSyncs } from "./syncs.mjs"

const PAGES = 3
const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL }).on("error", console.error)
const locks = new LockManager(process.env.IPC_MUTEX_URL)

const syncs = startSyncs(locks, pool, async (tenant, page, signal) => {
    const id = await sleep(3000, `${tenant}/${page}`, { signal }) // stands in for a request to the provider
    await pool.query("INSERT INTO records VALUES ($1, now()) ON CONFLICT (id) DO UPDATE SET imported_at = now()", [ id ])
    console.log(`imported ${id}`)
    return page < PAGES ? page + 1 : null
})

const app = express()
app.post("/syncs/:tenant", async ({ params }, response) => {
    await syncs.request(params.tenant)
    response.sendStatus(202)
})
app.delete("/syncs/:tenant", async ({ params }, response) => {
    await syncs.cancel(params.tenant)
    response.sendStatus(202)
})

const server = createServer(app), closeServer = serverCloser(server)
onShutdown(async () => {
    console.log("stopping")
    await closeServer()
    await locks.shutdown()
    await pool.end()
})
server.listen(Number(process.env.PORT ?? 3000), "127.0.0.1", () => console.log(`listening on port ${server.address().port}`))
