// A load balancer between clients and a Consul of the tests.
import { createServer, request } from "node:http"

/**
 * Starts it on a free port, and ends it with test `t`.
 *
 * @param {(asked: { method: string, url: string }, reply: { status: number, headers: object, body: Buffer | string }) => unknown} change may change
 *   what the server has answered before the client gets it, or hold it back; with `false` the connection is cut instead
 * @param {(body: string, url: string) => unknown} [admit] may hold a request back before the server gets it; with `false` the connection is cut instead,
 *   and `{ status, body }` is answered in place of the server
 * @returns {Promise<number>} the port
 */
export async function startFront (t, server, change, admit) {
    const front = createServer(async (asked, answer) => {
        const body = await asked.toArray().then(Buffer.concat, () => undefined)
        const admitted = body !== undefined && await admit?.(String(body), asked.url)
        if (admitted === false || answer.destroyed)
            return answer.destroy()
        if (admitted?.status !== undefined)
            return answer.writeHead(admitted.status).end(admitted.body)
        const { method, url, headers } = asked
        const onward = request({ host: "127.0.0.1", port: server.port, method, path: url, headers, agent: false }, (got) => {
            const parts = []
            got.on("data", (part) => parts.push(part))
            got.on("error", () => answer.destroy())
            got.on("end", async () => {
                const reply = { status: got.statusCode, headers: got.headers, body: Buffer.concat(parts) }
                if (await change({ method, url }, reply) === false)
                    return answer.destroy()
                for (const [ name, value ] of Object.entries(reply.headers))
                    if (![ "content-length", "connection", "transfer-encoding" ].includes(name))
                        answer.setHeader(name, value)
                answer.writeHead(reply.status).end(reply.body)
            })
        })
        onward.on("error", () => answer.destroy())
        answer.on("close", () => onward.destroy())
        onward.end(body)
    })
    front.keepAliveTimeout = 0
    await new Promise((resolve) => front.listen(0, "127.0.0.1", resolve))
    t.after(() => {
        front.closeAllConnections?.()
        return new Promise((resolve) => front.close(resolve))
    })
    return front.address().port
}
