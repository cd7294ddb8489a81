// An address that is not in the URL: its error says where it comes from.
import assert from "node:assert/strict"
import { once } from "node:events"
import { createServer } from "node:net"
import { test } from "node:test"
import { opened } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { redisCluster, redisSentinel } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { PATIENT } from "./topology.mjs"

watchLeaks()

/** `announce(port)` gives a call, whose error must name the `announcer`: while the port hangs up, and when it is closed. */
async function assertAnnouncer (t, announce, announcer) {
    const listener = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1")
    t.after(() => listener.close())
    await once(listener, "listening")
    const { port } = listener.address(), call = await announce(port)
    const naming = (what) => ({ code: "ERR_CONNECT", message: new RegExp(`^Redis at 127.0.0.1:${port}${what}; ${announcer} announced that address$`) })
    await assert.rejects(call(), naming(": the connection was cut.*"))
    listener.close()
    await assert.rejects(call(), naming(" cannot be reached"))
}

test("a Sentinel", async (t) => {
    const server = await redisSentinel(t, { sentinels: 1, replicas: 0 }), [ sentinel ] = server.sentinels
    await assertAnnouncer(t, async (port) => {
        await sentinel.admin.command("SENTINEL", "MONITOR", "hidden", "127.0.0.1", port, 2)
        return () => opened(t, server.url("foo", PATIENT).replace(`/${server.service}/`, "/hidden/"))
    }, `Sentinel 127.0.0.1:${sentinel.port}`)
})

test("a node of a cluster", async (t) => {
    const server = await redisCluster(t, { primaries: 2, replicas: 0 }), [ seed, other ] = server.nodes, id = await server.idOn(other)
    await assertAnnouncer(t, async (port) => {
        await other.admin.command("CONFIG", "SET", "cluster-announce-port", port)
        await waitFor(async () => {
            await seed.admin.command("CLUSTER", "MEET", "127.0.0.1", other.port)
            return (await seed.admin.command("CLUSTER", "SLOTS")).some((range) => range[2][1] === port)
        }, { timeout: 60_000, every: 100, what: "the new port" })
        return async () => (await opened(t, server.url(id, PATIENT, seed.port))).tryAcquire()
    }, `cluster node 127.0.0.1:${seed.port}`)
})
