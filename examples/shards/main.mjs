// A worker that handles the events of six shards, each shard in order. Start several, and they share the shards.
// See docs/recipes.md#shards-spread-over-the-instances.
//
//     npm install pg
//     export DATABASE_URL=postgres://localhost/app IPC_MUTEX_URL=postgres://localhost/app
//     psql $DATABASE_URL -f schema.sql && node main.mjs
//     psql $DATABASE_URL -c 'INSERT INTO events (shard) SELECT n % 6 FROM generate_series(1, 600) n'
import { LockManager } from "ipc-mutex"
import { onShutdown } from "ipc-mutex/shutdown"
import { setTimeout as sleep } from "node:timers/promises"
import pg from "pg"
import { spreadShards } from "./shards.mjs"

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL }).on("error", console.error)
const locks = new LockManager(process.env.IPC_MUTEX_URL)

async function handleNextEvent (shard, signal) {
    const { rows: [ event ] } = await pool.query("SELECT id FROM events WHERE shard = $1 ORDER BY id LIMIT 1", [ shard ])
    if (!event)
        return sleep(1000, undefined, { signal })
    await sleep(100, `${shard}/${event.id}`) // stands in for the work, which must be idempotent
    await pool.query("DELETE FROM events WHERE id = $1", [ event.id ])
}

onShutdown(async () => {
    console.log("stopping")
    await locks.shutdown()
    await pool.end()
})

spreadShards(locks, [ 0, 1, 2, 3, 4, 5 ], async (shard, { signal }) => {
    console.log(`follows ${shard}`)
    try {
        while (!signal.aborted)
            await handleNextEvent(shard, signal)
    }
    finally {
        console.log(`leaves ${shard}`)
    }
})
