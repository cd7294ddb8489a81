// What a process releases at its end, when it has worker threads.
import assert from "node:assert/strict"
import { test } from "node:test"
import { main } from "../support/world.mjs"
import { startChild } from "../support/children.mjs"
import { opened } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { redis } from "../support/servers.mjs"
import { retryAfterStall } from "../support/stalls.mjs"

watchLeaks()

const WORKER = `
    const { parentPort, workerData: [ main, url ] } = require("node:worker_threads")
    new (require(main).LockManager)(url).withLock("worker", () => new Promise(() => parentPort.postMessage("held")))
`
const program = (exit) => new URL(`data:text/javascript,${encodeURIComponent(`
    import { createRequire } from "node:module"
    import { Worker } from "node:worker_threads"
    const [ main, url ] = process.argv.slice(2), require = createRequire(main)
    await new (require(main).LockManager)(url).lock("main")
    new Worker(${JSON.stringify(WORKER)}, { eval: true, execArgv: [], workerData: [ main, url ] }).once("message", () => ${exit})
`)}`)

/** The locks that are still held when the process is gone. */
async function left (t, exit) {
    const server = await redis(t)
    const child = await startChild(t, program(exit), [ main, server.url("", { ttl: 900, connect_timeout: 60 }) ])
    await child.success()
    const names = []
    for (const name of [ "main", "worker" ])
        if ((await (await opened(t, server.url(name))).query()).held.length > 0)
            names.push(name)
    await server.admin.command("FLUSHALL")
    return names
}

/** An exit waits less than a second for its releases. After a stall, it leaves a lock to its lease. */
const assertLeft = (t, exit, names) => retryAfterStall(t, async () => assert.deepEqual(await left(t, exit), names),
    { explains: ({ actual }) => Array.isArray(actual) && names.every((name) => actual.includes(name)) })

test("Node.js stops its worker threads first, so their locks are released too", async (t) => {
    await assertLeft(t, "process.exit()", [])
})

// So do Bun and Deno end, and Node.js on Windows.
test("a thread that still runs keeps its locks", { skip: process.platform === "win32" }, async (t) => {
    await assertLeft(t, `require("./lib/addon/native.js").exitNow(0)`, [ "worker" ])
})
