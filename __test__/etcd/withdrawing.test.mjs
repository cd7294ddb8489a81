// A try that etcd has refused, and whose messages get no answer.
import assert from "node:assert/strict"
import { test } from "node:test"
import { opened } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { etcd } from "../support/servers.mjs"
import { startFront } from "./front.mjs"

watchLeaks()

test("a try whose withdrawal may still arrive is not granted", async (t) => {
    const server = await etcd(t)
    const params = { ttl: 600, connect_timeout: 120 }
    const other = await opened(t, server.url("foo", params))
    const lock = await other.lock()
    // The messages that name its tombstone: the try and its repetition, then the withdrawal and its repetition.
    let count = 0
    const port = await startFront(server, t, async ({ body }) => {
        if (!body?.includes("-gone/"))
            return {}
        if (++count === 4)
            await lock.release()
        return [ 1, 3, 4 ].includes(count) ? { instead: { "grpc-status": "14" } } : {} // unavailable
    })
    const mutex = await opened(t, server.url("foo", params, port))
    await assert.rejects(mutex.tryLock(), { code: "ERR_CONNECT" })
    await Promise.all([ mutex.close(), other.close() ])
})
