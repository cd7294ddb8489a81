// A unit test without a real server: the code under test must stop writing when it loses its lock.
import assert from "node:assert/strict"
import { LockManager } from "ipc-mutex"
import { createServer } from "ipc-mutex/testing"

function importRows (locks, rows, write) {
    return locks.withLock("import", async (lock) => {
        for (const row of rows) {
            lock.signal.throwIfAborted()
            await write(row)
        }
    })
}

const server = createServer()
const locks = new LockManager(server.url)

await assert.rejects(importRows(locks, [ 1, 2, 3 ], async (row) => {
    console.log("wrote row", row)
    if (row === 2)
        await server.lose("import")
}), { code: "ERR_LOCK_LOST" })

await locks.close()
await server.close()

// Prints:
//   wrote row 1
//   wrote row 2
