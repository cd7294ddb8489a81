// serverCloser() on HTTP/1, with and without TLS.
import assert from "node:assert/strict"
import { hasSubscribers } from "node:diagnostics_channel"
import { once } from "node:events"
import { createServer } from "node:http"
import { createSecureServer } from "node:http2"
import { createServer as createHttpsServer } from "node:https"
import { connect, createServer as createTcpServer } from "node:net"
import { Duplex } from "node:stream"
import { test } from "node:test"
import { connect as connectTls } from "node:tls"
import { allServersCloser, serverCloser } from "ipc-mutex/shutdown"
import { onUnix } from "../support/systems.mjs"
import { waitFor } from "../support/waiting.mjs"
import { BOUNDED, CA, FIRST_REQUEST, GET, HOST, IDENTITY, READING, ask, listen, open, record } from "./closing.mjs"

/** More than the buffers of a Unix system hold. */
const LARGE = Buffer.alloc(32 << 20, "x")
const WITH_LARGE = { ...BOUNDED, ...onUnix }

const connectionHeaders = (text) => text.match(/(?<=^Connection: ).*/gm)
const bodyLength = (text) => text.length - text.indexOf("\r\n\r\n") - 4

test("until the close, nothing of the closer runs for a request", async (t) => {
    const app = () => {}, { server } = await listen(t, createServer(app))
    assert.deepEqual(server.listeners("request"), [ app ])
    assert.deepEqual([ "http.server.request.start", "http.server.response.finish" ].filter(hasSubscribers), [])
})

for (const [ scheme, create ] of Object.entries({ http: () => createServer(), https: () => createHttpsServer(IDENTITY) })) {
    const connected = async (t) => {
        const service = await listen(t, create())
        return { ...service, ...await open(t, service.server) }
    }

    test(`${scheme}: an idle connection closes at once, and the server stops listening`, BOUNDED, async (t) => {
        const { server, close, client } = await connected(t)
        await once((await ask(server, client)).end("done"), "close")
        const closed = close()
        assert.equal(server.listening, false)
        await closed
        assert.match(await client.ended, /done$/)
    })

    test(`${scheme}: a running request outlasts both limits, and its answer announces the close`, BOUNDED, async (t) => {
        const { server, close, pass, client } = await connected(t)
        const response = await ask(server, client), closed = close()
        pass(FIRST_REQUEST)
        pass(READING)
        response.end("done")
        await closed
        assert.match(await client.ended, /^Connection: close\r\n[^]*done$/m)
        assert.doesNotMatch(client.text, /keep-alive/i)
    })

    test(`${scheme}: a response that has sent its headers arrives whole, and its connection then ends`, BOUNDED, async (t) => {
        const { server, close, pass, client } = await connected(t)
        const response = await ask(server, client)
        response.write("first")
        const closed = close()
        pass(READING)
        response.end("last")
        await closed
        assert.match(await client.ended, /first[^]*last\r\n0\r\n\r\n$/)
    })

    test(`${scheme}: an upload continues during the close`, BOUNDED, async (t) => {
        const { server, close, client } = await connected(t)
        const response = await ask(server, client, "POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 4\r\n\r\nab"), closed = close()
        client.write("cd")
        response.end(Buffer.concat(await response.req.toArray()))
        await closed
        assert.match(await client.ended, /^Connection: close\r\n[^]*abcd$/m)
    })

    test(`${scheme}: an answer before the end of its upload does not announce the close, which would cut the upload`, BOUNDED, async (t) => {
        const { server, close, client } = await connected(t)
        const response = await ask(server, client, "POST / HTTP/1.1\r\nHost: test\r\nContent-Length: 4\r\n\r\nab"), closed = close()
        response.end("accepted")
        await waitFor(() => client.text.endsWith("accepted"))
        client.destroy()
        await closed
        assert.match(await client.ended, /^Connection: keep-alive\r\n[^]*accepted$/m)
    })

    test(`${scheme}: a large response that has ended arrives whole, and its connection ends with it`, WITH_LARGE, async (t) => {
        const { server, close, pass, client, socket } = await connected(t)
        const response = (await ask(server, client.pause())).end(LARGE), closed = close()
        const hasEnded = new Promise((resolve) => response.on("finish", () => resolve(socket.writableEnded)))
        pass(FIRST_REQUEST)
        assert.equal(bodyLength(await client.resume().ended), LARGE.length)
        assert.equal(await hasEnded, true)
        await closed
    })

    test(`${scheme}: a client that does not read an ended response is cut off after 5 s`, WITH_LARGE, async (t) => {
        const { server, close, pass, client, socket } = await connected(t)
        void (await ask(server, client.pause())).end(LARGE)
        const closed = close()
        assert.equal(socket.destroyed, false)
        pass(READING)
        await closed
        assert.ok(bodyLength(await client.resume().ended) < LARGE.length)
    })

    test(`${scheme}: a request that is pipelined behind an ended response is answered`, WITH_LARGE, async (t) => {
        const { server, close, client } = await connected(t)
        const first = await ask(server, client.pause()), second = await ask(server, client)
        first.end(LARGE)
        const closed = close()
        client.resume()
        await once(first, "finish")
        second.end("second")
        await closed
        assert.match((await client.ended).slice(-200), /^Connection: close\r\n[^]*second$/m)
    })

    for (const before of [ 1, 2, 3 ])
        test(`${scheme}: of pipelined requests, ${before} before the close, only the last answer announces it`, BOUNDED, async (t) => {
            const { server, close, client } = await connected(t), responses = []
            while (responses.length < before)
                responses.push(await ask(server, client))
            const closed = close()
            if (before < 3)
                responses.push(await ask(server, client))
            for (const response of responses)
                await once(response.end(), "finish")
            await closed
            assert.deepEqual(connectionHeaders(await client.ended), [ ...Array(responses.length - 1).fill("keep-alive"), "close" ])
        })

    test(`${scheme}: a new connection's first request is answered, also after its second has passed`, BOUNDED, async (t) => {
        const { server, close, pass, client, socket } = await connected(t), closed = close()
        assert.equal(socket.destroyed, false)
        const response = await ask(server, client)
        pass(FIRST_REQUEST)
        response.end("done")
        await closed
        assert.match(await client.ended, /^Connection: close\r\n[^]*done$/m)
    })

    test(`${scheme}: a silent client is cut off after 1 s`, BOUNDED, async (t) => {
        const { close, pass, client } = await connected(t), closed = close()
        pass(FIRST_REQUEST)
        await closed
        assert.equal(await client.ended, "")
    })

    test(`${scheme}: a request whose headers arrive slowly is answered`, BOUNDED, async (t) => {
        const { server, close, pass, client, socket } = await connected(t)
        client.write(GET.slice(0, 8))
        await waitFor(() => socket.bytesRead > 0)
        const closed = close()
        pass(FIRST_REQUEST)
        pass(READING)
        void (await ask(server, client, GET.slice(8))).end("done")
        await closed
        assert.match(await client.ended, /done$/)
    })

    test(`${scheme}: a client that leaves in the middle of its request does not delay the close`, BOUNDED, async (t) => {
        const { server, close, client } = await connected(t)
        const response = await ask(server, client), closed = close()
        client.destroy()
        await Promise.all([ closed, once(response, "close") ])
        assert.equal(response.writableEnded, false)
    })

    test(`${scheme}: an upgraded connection is left to its owner`, BOUNDED, async (t) => {
        const { server, close, pass, client } = await connected(t)
        client.write("GET / HTTP/1.1\r\nHost: test\r\nConnection: Upgrade\r\nUpgrade: chat\r\n\r\n")
        const [ , socket ] = await once(server, "upgrade"), closed = close()
        pass(FIRST_REQUEST)
        pass(READING)
        socket.resume().end("goodbye")
        await closed
        assert.equal(await client.ended, "goodbye")
    })
}

const HEADER_LISTS = { flat: [ "Set-Cookie", "a=1", "Set-Cookie", "b=2" ], paired: [ [ "Set-Cookie", "a=1" ], [ "Set-Cookie", "b=2" ] ] }

for (const [ kind, headers ] of Object.entries(HEADER_LISTS))
    for (const arrival of [ "before", "during" ])
        test(`a request from ${arrival} the close can answer with a ${kind} list of headers`, BOUNDED, async (t) => {
            const { server, close } = await listen(t, createServer()), { client } = await open(t, server)
            const running = arrival === "before" ? await ask(server, client) : undefined, closed = close()
            void (running ?? await ask(server, client)).writeHead(200, headers).end()
            await closed
            assert.match(await client.ended, /a=1[^]*b=2[^]*^Connection: close/m)
        })

test("a client that keeps pipelining does not keep its connection open", BOUNDED, async (t) => {
    const { server, close } = await listen(t, createServer()), { client } = await open(t, server), closed = close()
    const first = await ask(server, client)
    await ask(server, client)
    first.end()
    await closed
    assert.deepEqual(connectionHeaders(await client.ended), [ "close" ])
})

test("a silent client whose TLS handshake ends late has a second of its own", BOUNDED, async (t) => {
    const { server, close, pass, port } = await listen(t, createHttpsServer(IDENTITY)), socket = connect(port, HOST)
    await once(server, "connection")
    const closed = close(), client = record(t, connectTls({ socket, host: HOST, ca: CA }))
    const [ secure ] = await once(server, "secureConnection")
    assert.equal(secure.destroyed, false)
    pass(FIRST_REQUEST)
    await closed
    assert.equal(await client.ended, "")
})

test("an HTTP/1 client of an HTTP/2 server is told of the close", BOUNDED, async (t) => {
    const { server, close } = await listen(t, createSecureServer({ ...IDENTITY, allowHTTP1: true })), { client } = await open(t, server)
    const response = await ask(server, client), closed = close()
    response.end("done")
    await closed
    assert.match(await client.ended, /^Connection: close\r\n[^]*done$/m)
})

test("a server's own close() runs, and can destroy a running response", BOUNDED, async (t) => {
    const { server, close } = await listen(t, createServer()), { client, socket } = await open(t, server)
    const original = server.close
    server.close = (callback) => {
        server.closeAllConnections()
        return original.call(server, callback)
    }
    void (await ask(server, client.pause())).write(LARGE)
    await close()
    assert.equal(socket.destroyed, true)
})

test("a close() that throws rejects, and leaves the sockets as they were", BOUNDED, async (t) => {
    const { server, close } = await listen(t, createServer()), { socket } = await open(t, server)
    t.mock.method(server, "close", () => assert.fail("not now"), { times: 1 })
    await assert.rejects(close(), /not now/)
    assert.equal(socket.destroy().destroyed, true)
})

test("a plain Duplex that still writes its response gets all of it, and is then ended", BOUNDED, async (t) => {
    const { server, close } = await listen(t, createServer()), unwritten = []
    let text = ""
    const stream = new Duplex({
        read () {},
        write (chunk, _encoding, done) {
            text += chunk
            unwritten.push(done)
        }
    })
    server.emit("connection", stream)
    stream.push(GET)
    const [ , response ] = await once(server, "request")
    response.end("done")
    await close()
    await waitFor(() => {
        unwritten.shift()?.()
        return stream.writableFinished
    })
    assert.match(text, /done$/)
})

test("a server that never listened closes, also one of node:net", BOUNDED, async () => {
    for (const server of [ createServer(), createTcpServer() ])
        assert.equal(await serverCloser(server)(), undefined)
})

test("a server keeps the closer that another release has given it", () => {
    const earlier = async () => {}, server = Object.assign(createServer(), { [Symbol.for("ipc-mutex: closes this server")]: earlier })
    assert.equal(serverCloser(server), earlier)
})

// This test is the last, because its subscription stays.
test("allServersCloser() announces the close to a request that began before the call", BOUNDED, async (t) => {
    const server = createServer().listen(0, HOST)
    t.after(() => server.close())
    await once(server, "listening")
    const { client } = await open(t, server), response = await ask(server, client), closed = allServersCloser()()
    response.end("done")
    await closed
    assert.match(await client.ended, /^Connection: close\r\n[^]*done$/m)
})
