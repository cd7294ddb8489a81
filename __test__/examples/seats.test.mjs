// examples/seats, run whole: two instances, with a request in flight at SIGTERM.
import assert from "node:assert/strict"
import { test } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { redis } from "../support/servers.mjs"
import { onUnix } from "../support/systems.mjs"
import { startService } from "./services.mjs"
import { standardUrl } from "./urls.mjs"

watchLeaks()

test("of two overlapping carts at SIGTERM one gets its seats, and another instance extends and cancels it", onUnix, async (t) => {
    const url = standardUrl(await redis(t)), [ one, other ] = await Promise.all([ 0, 1 ].map(() => startService(t, "../../examples/seats/main.mjs", url)))
    const status = async (...args) => (await other.send(...args)).status, free = async () => JSON.parse((await other.send("GET", "/seats")).body).free
    const carts = { ada: [ "A1", "A2", "A3" ], bob: [ "A5", "A4", "A3" ] }
    const inFlight = [ await one.begin("PUT", "/carts/ada", carts.ada), await other.begin("PUT", "/carts/bob", carts.bob) ]
    const [ ada, bob ] = await one.stop(() => Promise.all(inFlight.map((finish) => finish())))
    assert.deepEqual([ ada.status, bob.status ].sort(), [ 201, 409 ])
    const winner = ada.status === 201 ? "ada" : "bob", path = `/carts/${winner}`, seats = carts[winner]
    assert.deepEqual(await free(), winner === "ada" ? [ "A4", "A5", "A6" ] : [ "A1", "A2", "A6" ])
    assert.deepEqual([ await status("PATCH", path, seats), await status("PATCH", "/carts/eve", seats), await status("PUT", path, []) ], [ 204, 410, 400 ])

    assert.deepEqual([ await status("DELETE", path, [ "A3" ]), await status("PUT", "/carts/eve", [ "A3" ]) ], [ 204, 201 ])
    assert.deepEqual([ await status("PATCH", path, seats), await status("DELETE", path, seats) ], [ 410, 204 ])
    assert.deepEqual(await free(), [ "A1", "A2", "A4", "A5", "A6" ])
    await other.stop()
})
