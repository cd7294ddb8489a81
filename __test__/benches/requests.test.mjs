// The route's benchmark notices a lost update. Its service is a stand-in that counts requests.
import assert from "node:assert/strict"
import { once } from "node:events"
import { createServer } from "node:http"
import { connect } from "node:net"
import { test } from "node:test"
import { countConnections } from "../../benches/harness/connections.mjs"
import { freeRecords } from "../../benches/harness/requests.mjs"
import { waitFor } from "../support/children.mjs"

async function round (t, { lost = 0, status = 200, excludes }) {
    let sum = -lost
    const server = createServer((_, response) => {
        sum++
        response.statusCode = status
        response.end("{}")
    }).listen(0, "127.0.0.1")
    server.keepAliveTimeout = 0
    t.after(() => {
        server.close()
        server.closeAllConnections()
    })
    await once(server, "listening")
    const agent = { pid: 1, call: async (method) => ({ serve: server.address().port, sql: [ { sum } ] })[method] }
    const player = await freeRecords.start([ agent ], { label: "the lock", excludes }, {})
    return player.finish()
}

test("a lost update fails the round", (t) => assert.rejects(round(t, { lost: 1 }), /the lock lost 1 of \d+ updates/))

test("a failed request fails the round", (t) => assert.rejects(round(t, { status: 500 }), /failed: HTTP\/1\.1 500/))

test("the route without a lock may lose updates", (t) => assert.doesNotReject(round(t, { lost: 1, excludes: false })))

test("connections of other processes are not counted", { skip: process.platform !== "linux" }, async (t) => {
    const server = createServer().listen(0, "127.0.0.1")
    await once(server, "listening")
    const { port } = server.address(), socket = connect(port, "127.0.0.1")
    t.after(() => {
        socket.destroy()
        server.close()
    })
    await once(socket, "connect")
    // The kernel's list can skip a socket while other processes close theirs.
    await waitFor(() => countConnections([ process.pid ], port) === 1)
    assert.equal(countConnections([], port), 0)
})
