// The shutdown of a process that holds locks, for build scripts that copy this file. In your own code, import the package's entry "shutdown".
import { subscribe } from "node:diagnostics_channel"
import { Server } from "node:http"
import type { Socket } from "node:net"

type WithHandles = { _getActiveHandles?: () => unknown[] }

const DEADLINE = Number(process.env.SHUTDOWN_TIMEOUT ?? 25_000) // milliseconds

/** Calls `stop` at a deployment, at Ctrl+C and at a restart by nodemon, and then exits. */
export function onShutdown (stop: () => unknown): void {
    let isStopping = false
    // Not process.once(): npm and nodemon pass a Ctrl+C on, and that second signal would kill the process.
    for (const signal of [ "SIGTERM", "SIGINT", "SIGUSR2" ])
        process.on(signal, async () => {
            if (isStopping)
                return
            isStopping = true
            setTimeout(() => process.exit(1), DEADLINE) // an exit releases the locks
            await stop()
            process.exit(0)
        })
}

/** Returns a function that closes an HTTP/1 server and waits for its requests. `server.close()` alone also waits for clients that send nothing. */
export function serverCloser (server: Server): () => Promise<unknown> {
    const sockets = new Set<Socket>()
    server.on("connection", (socket) => sockets.add(socket.on("close", () => sockets.delete(socket))))

    function dropUnused () {
        for (const socket of sockets)
            if (socket.bytesRead === 0)
                socket.destroy()
    }

    return () => new Promise((closed) => {
        server.close(closed)
        server.closeIdleConnections()
        // A connection that is busy now ends soon after its response, or with the next one.
        server.keepAliveTimeout = 1
        server.prependListener("request", (_request, response) => response.setHeader("Connection", "close"))
        // Browsers and load balancers open connections in advance.
        setTimeout(dropUnused, 1000)
    })
}

/** As serverCloser(), for all HTTP servers of the process. Use it where the framework hides its server, as Next.js does. */
export function allServersCloser (): () => Promise<void> {
    const closers = new Map<Server, () => Promise<unknown>>()

    function watch (server: unknown) {
        if (server instanceof Server && !closers.has(server))
            closers.set(server, serverCloser(server))
    }

    subscribe("http.server.request.start", (message) => watch((message as { server: unknown }).server))
    // The channel misses a request that began before this call, and a server that has had no request.
    ;(process as WithHandles)._getActiveHandles?.().forEach(watch)

    return async () => {
        await Promise.all(Array.from(closers.values(), (close) => close()))
    }
}
