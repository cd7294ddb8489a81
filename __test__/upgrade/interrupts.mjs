// The current release interrupts. An earlier release on the same lock knows nothing of that, and is excluded as before.
import assert from "node:assert/strict"
import { freshId } from "../support/world.mjs"
import { waitFor } from "../support/waiting.mjs"
import { managers } from "./releases.mjs"

export async function ignoresInterrupts (t, url) {
    const name = freshId(), [ current, earlier, button ] = await managers(t, url, name, "current", "earlier", "current")
    const waits = (member) => waitFor(() => member.isWaiting(), { what: "the waiter" })

    await earlier.hold()
    const dropped = current.hold({ interrupt: true })
    await waits(current)
    await button.interrupt()
    assert.equal(await dropped, "ERR_INTERRUPTED")
    const next = current.hold({ interrupt: true })
    await waits(current)
    assert.equal(await earlier.unhold(), "kept")
    assert.equal(await next, "held")

    const plain = earlier.hold()
    await waits(earlier)
    await button.interrupt()
    assert.deepEqual([ await current.stopped(), await earlier.isWaiting(), await current.unhold() ], [ "ERR_INTERRUPTED", true, "kept" ])
    assert.deepEqual([ await plain, await earlier.unhold(), await earlier.find(name) ], [ "held", "kept", null ])
    assert.equal(await earlier.hold({ interrupt: true }), "ERR_INVALID_ARG_VALUE")

    await current.hold({ interruptible: true })
    await button.interrupt()
    await earlier.sweep()
    assert.equal(await current.stopped(), "ERR_INTERRUPTED")
}
