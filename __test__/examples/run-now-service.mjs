// A service with the route of docs/troubleshooting.md, the manual's shutdown, and two jobs that work until they are stopped.
import { once } from "node:events"
import express from "express"
import { LockManager } from "ipc-mutex"
import { onShutdown, serverCloser } from "ipc-mutex/shutdown"
import { blocks } from "./blocks.mjs"

const locks = new LockManager("spm:"), app = express()
for (const [ name, cron ] of [ [ "bill", "0 3 29 2 *" ], [ "other", "@every 1s" ] ])
    locks.schedule(name, { cron, timeZone: "UTC", retry: true }, async ({ stopping }) => {
        process.send(`${name} began`)
        await once(stopping, "abort")
        console.log(name, "stopped")
    })

new Function("app", "locks", blocks("docs/troubleshooting.md", [ "javascript" ]).find(({ code }) => code.includes("runNow")).code)(app, locks)
app.post("/slow", (_request, response) => {
    process.once("SIGTERM", () => locks.withLock("slow", () => response.end()))
    process.send("slow began")
})

const server = app.listen(0, "127.0.0.1", () => process.send({ name: "listening", port: server.address().port })), closeServer = serverCloser(server)
onShutdown(() => closeServer().then(() => locks.shutdown()))
