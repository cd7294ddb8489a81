// A proxy accepts connections while its Redis is down. That looks like wrong settings, unless the address has worked before.
import assert from "node:assert/strict"
import { once } from "node:events"
import { test } from "node:test"
import { opened } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { redis } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"

watchLeaks()

const LONG = { timeout: 60_000 }

/** A proxy that cuts each connection at its first bytes. A reset before them could make connect() itself fail. */
function cutAtFirstBytes (proxy) {
    proxy.swallowNew()
    proxy.screen(() => setImmediate(() => proxy.reset()))
}

for (const [ what, tls, fail ] of [
    [ "cuts connections", false, cutAtFirstBytes ],
    [ "cuts TLS connections", true, cutAtFirstBytes ],
    [ "leaves TLS connections open", true, (proxy) => proxy.swallowNew() ]
])
    test(`a stopped Redis behind a proxy that ${what} is not blamed on TLS or HELLO`, async (t) => {
        const server = await redis(t, { tls }), proxy = await startProxy(server, t)
        const url = server.url("foo", { ttl: 30, connect_timeout: 2 }, proxy.port)
        const mutex = await waitFor(() => opened(t, url).catch(() => {}), { ...LONG, what: "a connection" })
        const disconnected = once(mutex, "disconnect")
        fail(proxy)
        await server.stop()
        await Promise.all([ disconnected, mutex.tryAcquire().catch(() => {}) ])

        const messages = []
        await waitFor(async () => {
            const { code, message } = await mutex.tryAcquire().catch((error) => error)
            messages.push(message)
            return code === "ERR_CONNECT" && /no longer answers \(is Redis down behind a proxy\?\)|TLS|HELLO/.test(message)
        }, { ...LONG, what: () => `a failed handshake: ${messages.at(-1)}` })
        assert.doesNotMatch(messages.join("\n"), /TLS|HELLO/)
    })

test("at an address that has never answered, the error names the settings and the proxy", async (t) => {
    const server = await redis(t), proxy = await startProxy(server, t)
    cutAtFirstBytes(proxy)
    const message = /cut before the first answer \(TLS only, .* refuses HELLO or has no server\?\)/
    await assert.rejects(opened(t, server.url("foo", { connect_timeout: 30 }, proxy.port)), { code: "ERR_CONNECT", message })
})
