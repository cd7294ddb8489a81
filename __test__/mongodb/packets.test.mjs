// A primary or a client whose packets are lost.
// time limit: 1200 s
// time limit of a test: 900 s
import assert from "node:assert/strict"
import { test } from "node:test"
import { givenUpRequest } from "../reservations/packets.mjs"
import { network, onHosts } from "../support/hosts.mjs"
import { mongodb } from "../support/servers.mjs"
import { HOUR, LONG, manager } from "./managers.mjs"
import { workThrough } from "./workload.mjs"

/** The new primary then does not wait long for the silent one. */
const settings = { catchUpTimeoutMillis: 500, heartbeatIntervalMillis: 500 }

givenUpRequest("mongodb", mongodb)

test("a primary that is cut off causes no overlap, falling token or repeated job, and brings back no released reservation", onHosts, async (t) => {
    const net = await network(t), server = await mongodb(t, { nodes: 3, host: net.serverHost, settings }), old = await server.primary()
    const before = manager(t, server), later = manager(t, server, { connect_timeout: 180 }), runs = () => later.once("job", { at: new Date(1000) }, () => {})
    for (const name of [ "released", "vacated" ])
        await before.tryReserve(name, HOUR)
    await before.close()
    const url = server.uri({ connect_timeout: 5, idle_timeout: 0 })
    const stale = await (await net.addHost()).startChild(t, new URL("./stale-client.mjs", import.meta.url), [ url ])
    await stale.message("ready", LONG)

    await workThrough([ 30, 31, 32 ].map((ttl) => manager(t, server, { ttl, connect_timeout: undefined })), async () => {
        await server.isolate(old)
        await server.elect()
        await server.admin.command({ appendOplogNote: 1, data: { majority: "follows" }, writeConcern: { w: "majority" } }, "admin")
        for (const name of [ "released", "vacated" ])
            assert.equal(await (await later.reservation(name)).release(), true)
        const taken = await later.tryReserve("taken", HOUR)
        await later.lock("held")
        assert.equal((await runs()).ran, true)

        assert.equal((await old.hello()).isWritablePrimary, true)
        await stale.send("ask")
        assert.deepEqual((await stale.message("answers", LONG)).wrong, [])
        await stale.end()
        assert.equal(await taken.release(), true)
    })

    // The old primary has writes that no other member has, among them the reservation "taken".
    await server.reunite()
    assert.deepEqual([ await later.reservation("released"), await later.reservation("taken"), (await runs()).ran ], [ null, null, false ])
})
