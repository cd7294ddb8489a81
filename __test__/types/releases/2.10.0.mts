// A user's program that compiles with 2.10.0. If it fails, change the typings and not this file.
import { subscribe } from "node:diagnostics_channel"
import { createServer } from "node:http2"
import type { AcquireMessage } from "ipc-mutex"
import { serverCloser, type HttpServer } from "ipc-mutex/shutdown"

export const closeServer: () => Promise<void> = serverCloser(createServer() as unknown as HttpServer)

export const busy: string[] = []
subscribe("tracing:ipc-mutex:acquire:asyncEnd", (message) => {
    const { id, granted, ahead } = message as AcquireMessage
    if (!granted && !ahead)
        busy.push(id)
})
