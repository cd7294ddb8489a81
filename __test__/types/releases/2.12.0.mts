// A user's program that compiles with 2.12.0. If it fails, change the typings and not this file.
import { createServer } from "node:http"
import { LockManager, MutexError } from "ipc-mutex"

const locks = new LockManager("postgres://app@db.example/app", { table: true, maxPending: 100 })

createServer((request, response) => {
    const work: Promise<bigint | undefined> = locks.withLock(`export:${request.url}`, { timeout: 15_000 }, ({ token }) => {
        response.writeHead(202).end()
        return token
    })
    work.catch((error: unknown) => {
        if (!response.headersSent)
            response.writeHead(error instanceof MutexError && error.code === "ERR_QUEUE_FULL" ? 503 : 500).end()
    })
})
