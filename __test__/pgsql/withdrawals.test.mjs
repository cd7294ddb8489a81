// A server logs the connections that are reset, so a wait that is withdrawn must end in order.
import assert from "node:assert/strict"
import { once } from "node:events"
import { connect, createServer } from "node:net"
import { test } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { onLinux } from "../support/systems.mjs"
import { manager } from "./managers.mjs"
import { postgres } from "./patient.mjs"

watchLeaks()

test("a wait that is withdrawn as it reaches the server ends without a reset", onLinux, async (t) => {
    const server = await postgres(t, { database: "postgres" }), sockets = []
    await manager(t, server).lock("busy")
    let controller, ending
    // The system delays its acknowledgement of a request without an answer.
    const relay = createServer({ noDelay: true }, (client) => {
        const upstream = connect(server.port, "127.0.0.1")
        for (const socket of [ client, upstream ])
            sockets.push(socket.unref().on("error", () => {}))
        client.pipe(upstream).pipe(client)
        client.on("data", (bytes) => {
            if (!bytes.includes("END LOOP; END$$"))
                return
            // An answer that came after the close would cause a reset too.
            upstream.unpipe(client)
            ending = once(client, "end").then(() => "end", (error) => error.code)
            controller.abort()
        })
    }).listen(0, "127.0.0.1").unref()
    await once(relay, "listening")
    const locks = manager(t, server, {}, { port: relay.address().port })
    for (let round = 0; round < 5; round++) {
        controller = new AbortController()
        await assert.rejects(locks.lock("busy", { signal: controller.signal }), { name: "AbortError" })
        assert.equal(await ending, "end")
    }
    await locks.close()
    sockets.forEach((socket) => socket.destroy())
    relay.close()
})
