// One release interrupts the calls of both.
import assert from "node:assert/strict"
import { freshId } from "../support/world.mjs"
import { waitFor } from "../support/waiting.mjs"
import { managers } from "./releases.mjs"

export async function sharesInterrupts (t, url, one, other) {
    const name = freshId(), [ near, far, button ] = await managers(t, url, name, one, other, one)
    const waits = (member) => waitFor(() => member.isWaiting(), { what: "the waiter" })

    await near.hold()
    const dropped = far.hold({ interrupt: true })
    await waits(far)
    await button.interrupt()
    assert.equal(await dropped, "ERR_INTERRUPTED")
    const next = far.hold({ interrupt: true })
    await waits(far)
    assert.equal(await near.unhold(), "kept")
    assert.equal(await next, "held")

    const plain = near.hold()
    await waits(near)
    await button.interrupt()
    assert.deepEqual([ await far.stopped(), await near.isWaiting(), await far.unhold() ], [ "ERR_INTERRUPTED", true, "kept" ])
    assert.deepEqual([ await plain, await near.unhold(), await far.find(name) ], [ "held", "kept", null ])

    await near.hold({ interruptible: true })
    await button.interrupt()
    await far.sweep()
    assert.equal(await near.stopped(), "ERR_INTERRUPTED")
}
