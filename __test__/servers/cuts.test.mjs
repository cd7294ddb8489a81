// Connections that are cut while nobody looks: by a firewall, a balancer, a server that was restarted.
import assert from "node:assert/strict"
import { test } from "node:test"
import { opened } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { scaled } from "../support/scale.mjs"
import { servers, serversWith } from "../support/servers.mjs"

watchLeaks()

/** Whether the program or the news of the cut comes first is a matter of chance. */
const ROUNDS = scaled(20, 40)

for (const name of Object.keys(servers))
    test(`${name}: a try is answered although its connection had been cut`, async (t) => {
        const server = await servers[name](t)
        const proxy = await startProxy(server, t)
        const mutex = await opened(t, server.url("foo", { connect_timeout: 30 }, proxy.port))
        for (let round = 0; round < ROUNDS; round++) {
            proxy.reset()
            const lock = await mutex.tryLock()
            assert.notEqual(lock, null)
            await lock.release()
        }
    })

for (const name of Object.keys(serversWith("tls")))
    test(`${name}: a call outlasts connections that are cut during the handshake of TLS`, async (t) => {
        const server = await servers[name](t, { tls: true })
        const proxy = await startProxy(server, t)
        const mutex = await opened(t, server.url("foo", { connect_timeout: 30 }, proxy.port))
        let cuts = 3
        proxy.lie((bytes) => {
            // The type of a record of the handshake, and the major version (RFC 8446, 5.1).
            if (cuts > 0 && bytes[0] === 22 && bytes[1] === 3) {
                cuts--
                proxy.reset()
            }
            return bytes
        })
        proxy.reset()
        await (await mutex.lock()).release()
        assert.equal(cuts, 0)
    })
