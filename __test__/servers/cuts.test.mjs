// Connections that are cut while nobody looks: by a firewall, a balancer, a server that was restarted.
import assert from "node:assert/strict"
import { test } from "node:test"
import { opened } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { servers } from "../support/servers.mjs"

watchLeaks()

/** Whether the program or the news of the cut comes first is a matter of chance. */
const ROUNDS = 40

for (const name of [ "consul", "redis", "pgsql", "etcd" ])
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
