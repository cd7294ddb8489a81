// A try that etcd has refused, and whose messages get no answer.
import assert from "node:assert/strict"
import { once } from "node:events"
import { connect, createServer } from "node:http2"
import { test } from "node:test"
import { opened } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { etcd } from "../support/servers.mjs"

watchLeaks()

const UNAVAILABLE = { "content-type": "application/grpc", "grpc-status": "14" }

/** A proxy that answers "unavailable" to each transaction for which `fails` says so. Resolves with its port. */
async function failing (t, server, fails) {
    const upstream = connect(`http://127.0.0.1:${server.port}`).on("error", () => {})
    const sessions = [ upstream ]
    const pass = async (asked, answer) => {
        const body = asked.url.endsWith("/Txn") ? Buffer.concat(await asked.toArray()) : undefined
        if (body !== undefined && await fails(body))
            return answer.writeHead(200, UNAVAILABLE).end()
        const onward = upstream.request(asked.headers).on("error", () => answer.destroy())
        answer.setHeader("content-type", "application/grpc")
        onward.on("trailers", (trailers) => answer.addTrailers(trailers)).pipe(answer).on("error", () => {})
        return body === undefined ? asked.pipe(onward) : onward.end(body)
    }
    const proxy = createServer((asked, answer) => pass(asked, answer).catch(() => answer.destroy()))
    await once(proxy.on("session", (session) => sessions.push(session)).listen(0, "127.0.0.1"), "listening")
    t.after(() => {
        sessions.forEach((session) => session.destroy())
        return new Promise((resolve) => proxy.close(resolve))
    })
    return proxy.address().port
}

test("a try whose withdrawal may still arrive is not granted", async (t) => {
    const server = await etcd(t)
    const params = { ttl: 600, connect_timeout: 120 }
    const other = await opened(t, server.url("foo", params))
    const lock = await other.lock()
    // The messages that name its tombstone: the try and its repetition, then the withdrawal and its repetition.
    let count = 0
    const port = await failing(t, server, async (body) => {
        if (!body.includes("-gone/"))
            return false
        if (++count === 4)
            await lock.release()
        return [ 1, 3, 4 ].includes(count)
    })
    const mutex = await opened(t, server.url("foo", params, port))
    await assert.rejects(mutex.tryLock(), { code: "ERR_CONNECT" })
    await Promise.all([ mutex.close(), other.close() ])
})
