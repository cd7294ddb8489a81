// Servers, clients and a clock for the tests of serverCloser().
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { connect } from "node:net"
import { connect as connectTls } from "node:tls"
import { serverCloser } from "ipc-mutex/shutdown"

const pem = (name) => readFileSync(new URL(`../support/certs/${name}.pem`, import.meta.url))

export const HOST = "127.0.0.1"
export const CA = pem("ca")
export const IDENTITY = { key: pem("server-key"), cert: pem("server") }
export const GET = "GET / HTTP/1.1\r\nHost: test\r\n\r\n"
/** A close that hangs fails its test. */
export const BOUNDED = { timeout: 120_000 }

/** The closer's limits, in milliseconds. */
export const FIRST_REQUEST = 1000, READING = 5000

/** Until the end of test `t`, the closer's limits pass only by a call of the returned function. */
function holdLimits (t) {
    const { setTimeout } = globalThis, due = { [FIRST_REQUEST]: [], [READING]: [] }
    globalThis.setTimeout = (callback, delay, ...args) => {
        due[delay]?.push(() => callback(...args))
        return setTimeout(callback, delay in due ? 2 ** 31 - 1 : delay, ...args)
    }
    t.after(() => globalThis.setTimeout = setTimeout)
    return (limit) => due[limit].splice(0).forEach((callback) => callback())
}

/** Lets `server` listen until the end of test `t`. `close` is its closer, and `pass(limit)` lets the time of that limit pass. */
export async function listen (t, server) {
    const close = serverCloser(server), sockets = []
    server.keepAliveTimeout = 0 // so only the closer ends an idle connection
    server.on("connection", (socket) => sockets.push(socket))
    t.after(() => {
        server.close()
        sockets.forEach((socket) => socket.destroy())
    })
    await once(server.listen(0, HOST), "listening")
    return { server, close, port: server.address().port, pass: holdLimits(t) }
}

/** Makes `client` collect what it reads in `text`. `ended` resolves with that text when the connection has closed. */
export function record (t, client) {
    client.text = ""
    client.setEncoding("latin1").on("data", (text) => client.text += text).on("error", () => {})
    client.ended = new Promise((resolve) => client.on("close", () => resolve(client.text)))
    t.after(() => client.destroy())
    return client
}

/** Connects a recording client, and resolves with it and the server's socket. */
export async function open (t, server) {
    const address = { host: HOST, port: server.address().port }, isSecure = "setSecureContext" in server
    const client = record(t, isSecure ? connectTls({ ...address, ca: CA }) : connect(address))
    const [ socket ] = await once(server, isSecure ? "secureConnection" : "connection")
    return { client, socket }
}

/** Sends a request, and resolves with the server's response object. */
export async function ask (server, client, request = GET) {
    client.write(request)
    return (await once(server, "request"))[1]
}
