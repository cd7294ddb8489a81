// A relay in plain HTTP before the API server. It notes requests, and lets a test answer or change them.
import { once } from "node:events"
import http from "node:http"
import https from "node:https"
import { createInterface } from "node:readline"
import { text } from "node:stream/consumers"
import { atEnd } from "../support/ending.mjs"

const WRITES = { POST: "create", PUT: "update", DELETE: "delete" }
const verbOf = ({ method, url }) => WRITES[method] ?? (url.includes("watch=") ? "watch" : url.includes("?") ? "list" : "get")

/**
 * `requests` has `{ verb, url, body, token }` of each request, and `status` once the server has answered. `intercept(request, response)` may change a
 * request or end the response. `translate(line)` changes each line of the server's answers, and `headers` replace the server's.
 */
export async function startFront (t, server) {
    const agent = new https.Agent({ keepAlive: true })
    const front = { requests: [], intercept () {}, translate: (line) => line, headers: {} }
    const relay = async (incoming, response) => {
        const request = { verb: verbOf(incoming), url: incoming.url, body: await text(incoming), token: incoming.headers.authorization?.slice(7) }
        front.requests.push(request)
        await front.intercept(request, response)
        if (response.writableEnded)
            return
        const headers = { authorization: `Bearer ${request.token}`, "content-type": "application/json", "content-length": Buffer.byteLength(request.body) }
        const outgoing = https.request({ ...server.admin.target, agent, method: incoming.method, path: request.url, headers }).end(request.body)
        const [ answer ] = await once(outgoing.on("error", () => response.destroy()), "response")
        answer.on("error", () => response.destroy())
        request.status = answer.statusCode
        response.writeHead(answer.statusCode, { date: answer.headers.date, ...front.headers }).flushHeaders()
        for await (const line of createInterface({ input: answer }))
            response.write(`${front.translate(line)}\n`)
        response.end()
    }
    const listener = http.createServer((incoming, response) => relay(incoming, response).catch(() => response.destroy()))
    listener.keepAliveTimeout = 0
    await once(listener.listen(0, "127.0.0.1"), "listening")
    atEnd(t, () => {
        listener.close()
        listener.closeAllConnections()
        agent.destroy()
    })
    return Object.assign(front, { port: listener.address().port, count: (verb) => front.requests.filter((each) => each.verb === verb).length })
}
