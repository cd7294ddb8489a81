// A gRPC proxy before an etcd of the tests, that sees each call and can hold it back or change its outcome.
import { once } from "node:events"
import { connect, createServer } from "node:http2"

/**
 * Starts it on a free loopback port, until test `t` ends, and resolves with the port.
 *
 * `onCall({ method, headers, body })` is awaited before a call is passed on; only transactions have a `body`. It may give a gRPC status as trailers:
 * `{ instead }` of passing the call on, or `{ after }` the server has served it.
 */
export async function startFront (server, t, onCall) {
    const upstream = connect(`http://127.0.0.1:${server.port}`).on("error", () => {})
    const sessions = [ upstream ]
    const pass = async (asked, answer) => {
        const method = asked.url.split("/").at(-1)
        const body = method === "Txn" ? Buffer.concat(await asked.toArray()) : undefined
        const { instead, after } = await onCall({ method, headers: asked.headers, body }) ?? {}
        answer.setHeader("content-type", "application/grpc")
        if (instead)
            return answer.writeHead(200, instead).end()
        const onward = upstream.request(asked.headers).on("error", () => answer.destroy())
        onward.on("trailers", (trailers) => answer.addTrailers(after ?? trailers)).pipe(answer).on("error", () => {})
        return body === undefined ? asked.pipe(onward) : onward.end(body)
    }
    const front = createServer((asked, answer) => pass(asked, answer).catch(() => answer.destroy()))
    await once(front.on("session", (session) => sessions.push(session)).listen(0, "127.0.0.1"), "listening")
    t.after(() => {
        sessions.forEach((session) => session.destroy())
        return new Promise((resolve) => front.close(resolve))
    })
    return front.address().port
}
