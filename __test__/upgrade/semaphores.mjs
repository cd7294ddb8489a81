// Two releases share a semaphore of five permits. Each scene runs twice, with the releases swapped.
import assert from "node:assert/strict"
import { freshId, waiting } from "../support/world.mjs"
import { startChild, waitFor } from "../support/children.mjs"
import { History, check } from "../support/history.mjs"
import { RELEASES, managers } from "./releases.mjs"

const heldWeights = async (member) => (await member.query()).held.map(({ weight }) => weight).sort()

export const SEMAPHORES = {
    async "weights add up, and both releases show them" (t, url, one, other) {
        const members = await managers(t, url(), freshId(), one, other), [ first, second ] = members
        const [ tokens, last ] = [ await Promise.all([ first.lock(1), first.lock(1) ]), await second.lock(2) ]
        assert.ok(tokens.every((token) => token < last))
        for (const member of members) {
            assert.deepEqual([ await member.fits({ weight: 2 }), await member.fits({ weight: 1 }) ], [ false, true ])
            assert.deepEqual([ await member.fits({ weight: 1, permits: 4 }), await member.fits({ weight: 2, permits: 6 }) ], [ false, true ])
            const shown = (await member.query()).held.map(({ weight, permits, pid }) => [ weight, permits, pid ])
            assert.deepEqual(shown.sort(), [ [ 1, 5, first.pid ], [ 1, 5, first.pid ], [ 2, 5, second.pid ] ])
        }
        await first.release()
        assert.deepEqual([ await second.fits({ weight: 3 }), await second.fits({ weight: 2 }) ], [ false, true ])
        await second.release()
        assert.deepEqual([ await first.fits({ weight: 5 }), await first.fits({ weight: 4 }) ], [ false, true ])
    },

    async "permits that one release grants to the other's waiters are counted, and come back" (t, url, one, other) {
        const [ holder, waiter ] = await managers(t, url(), freshId(), one, other)
        await holder.lock(4)
        await holder.lock(1)
        const granted = Promise.all([ waiter.lock(2), waiter.lock(2) ])
        await waitFor(async () => (await holder.query()).pending.length > 0, { what: "a waiter" })
        await holder.release()
        await granted
        assert.deepEqual([ await holder.fits({ weight: 1 }), await waiter.fits({ weight: 1 }) ], [ false, false ])
        await Promise.all([ waiter.release(), waiter.release() ])
        assert.deepEqual([ await holder.fits({ weight: 5 }), await holder.fits({ weight: 4 }) ], [ false, true ])
    },

    async "waiters for permits are served in order, and a heavy one holds back lighter ones" (t, url, one, other) {
        const [ holder, heavy, light, last ] = await managers(t, url(), freshId(), one, other, one, other)
        const tokens = [ await holder.lock(1) ], queue = [ [ heavy, 5 ], [ light, 2 ], [ last, 4 ] ]
        for (const [ at, [ member, weight ] ] of queue.entries()) {
            tokens.push(member.lock(weight))
            await waiting(holder, at + 1)
        }
        assert.equal(await holder.fits({ weight: 1 }), false)
        await holder.release()
        for (const [ at, [ member, weight ] ] of queue.entries()) {
            assert.ok(await tokens[at + 1] > await tokens[at])
            assert.deepEqual(await heldWeights(holder), [ weight ])
            await member.release()
        }
    },

    async "the permits of a crashed holder return, and those of the other holders do not" (t, url, one, other) {
        const name = freshId()
        const [ [ victim ], [ staying, waiter ] ] = await Promise.all([ managers(t, url({ ttl: 10 }), name, one), managers(t, url(), name, one, other) ])
        await victim.lock(3)
        await staying.lock(1)
        const granted = waiter.lock(4)
        await waiting(staying, 1)
        await victim.kill()
        await granted
        for (const member of [ staying, waiter ])
            assert.deepEqual([ await heldWeights(member), await member.fits({ weight: 1 }) ], [ [ 1, 4 ], false ])
        await Promise.all([ staying.release(), waiter.release() ])
        await staying.lock(5)
    }
}

/** Two processes of each release contend with weights, tries and timeouts, and the checker judges their histories. */
export async function contendForPermits (t, url) {
    const name = freshId(), rounds = 20, flows = 3, history = new History()
    const [ starter ] = await managers(t, url(), name, "current")
    // All start behind the first hold. Beside the second one, each grant of weight 3 fills the semaphore.
    await starter.lock(3)
    history.ask(name, "starter", { mode: "shared", weight: 2 })
    history.grant(name, "starter", { token: await starter.lock(2) })
    const children = await Promise.all([ "earlier", "current", "earlier", "current" ].map((release, number) =>
        startChild(t, new URL("../conformance/permit-user.mjs", import.meta.url),
            [ JSON.stringify({ main: RELEASES[release], url: url(), name, permits: 5, rounds, owner: `${release}-${number}` }) ])))
    await waitFor(async () => new Set((await starter.query()).pending.map(({ pid }) => pid)).size === children.length, { what: "all processes to wait" })
    await starter.release()
    const reports = await Promise.all(children.map((child) => child.message("done", { timeout: 400_000 })))
    history.release(name, "starter")
    await starter.release()
    const seen = check([ history, ...reports.map((report) => History.from(report.history)) ], { order: "none", tokens: true, permits: 5, filled: true })
    assert.equal(seen.grants + seen.cancelled, children.length * flows * rounds + 1)
    await starter.lock(5)
}
