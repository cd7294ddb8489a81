// A timeout is for the whole call: each step of it gets only what is left.
import { restore, running } from "../model/manual-timers.mjs"
import assert from "node:assert/strict"
import { test } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { standStill, waitFor } from "../support/waiting.mjs"
import { fresh, manager } from "../support/manager/world.mjs"

restore()
watchLeaks()

const TIMEOUT = 600_000, SPENT = 100
const mpm = { url: () => "mpm:" }

for (const step of [ "the opening", "the first name" ])
    test(`the time that ${step} takes is part of the timeout`, async (t) => {
        const [ holder, locks ] = [ manager(t, mpm), manager(t, mpm) ]
        const [ first, last ] = [ fresh("a"), fresh("b") ]
        const held = await holder.lock(last)
        const call = locks.withLock(step === "the opening" ? last : [ first, last ], { timeout: TIMEOUT }, () => {})
        standStill(2 * SPENT)
        await waitFor(async () => (await holder.query()).pending.some(({ name }) => name === last), { what: "it to wait" })
        const left = running().map(({ milliseconds }) => milliseconds)
        await held.release()
        await call
        assert.ok(left.length > 0 && Math.max(...left) < TIMEOUT - SPENT, `${left} ms were left`)
    })
