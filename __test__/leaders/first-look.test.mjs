// leader() right after lead() does not tell whether this process leads. manager/leading.mjs tests what it does tell, on every store.
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { aborted, manager } from "../support/manager/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { redis } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { urlOf } from "./suite.mjs"

watchLeaks()
const server = await redis(after)

test("in the grace period of Redis, leader() names a process whose term has not begun, and isHeld() does not", async (t) => {
    const locks = manager(t, { url: urlOf(server, { grace: 600 }) })
    let hasBegun = false
    const leading = locks.lead("clock", (term) => {
        hasBegun = true
        return aborted(term.signal)
    })
    const { pid } = await waitFor(() => locks.leader("clock"), { timeout: 120_000, what: "a leader" })
    assert.deepEqual([ pid, hasBegun, locks.isHeld("clock") ], [ process.pid, false, false ])
    await locks.shutdown()
    await leading
})
