// A user's program that compiles with 2.11.0. If it fails, change the typings and not this file.
import { createServer } from "node:http"
import { LockManager } from "ipc-mutex"
import { onShutdown, serverCloser } from "ipc-mutex/shutdown"

const locks = new LockManager("mysql://app@db.example/app")

const closeServer = serverCloser(createServer((request, response) => {
    const work: Promise<bigint | undefined> = locks.withLock(`export:${request.url}`, ({ token }) => token)
    response.writeHead(202).end()
    work.catch(console.error)
}))

onShutdown(async () => {
    await closeServer()
    await locks.shutdown()
})
