// A test suite that has one manager, and empties its database between cases.
import { retryAfterStall } from "../support/stalls.mjs"
import { waitFor } from "../support/waiting.mjs"

/**
 * @param {import("node:test").TestContext} t
 * @param {(parameters: object) => import("../../index.mjs").LockManager} open
 * @param {() => Promise<unknown>} heartbeat the version of the one heartbeat, if there is one
 * @param {() => Promise<unknown>} reset
 * @param {number} [renewalsPerTtl] as in the store's terms
 */
export async function checkHoldAfterReset (t, open, heartbeat, reset, renewalsPerTtl = 3) {
    const renewals = (count, seen = new Set([ undefined ])) => ({ signal }) =>
        waitFor(async () => signal.aborted || seen.add(await heartbeat()).size > count, { timeout: 180_000, every: 50, what: "renewals" })
    // One loss fails the test. Only a machine that stands still gets another round, with a longer lease.
    let ttl = 0, overdue
    await retryAfterStall(t, async () => {
        // The second renewal has 500 ms to save the hold. A standstill uses them up, whereas a fault shows at once.
        // Renewals count from some moment of the opening, so the clock is read before it.
        overdue = performance.now() + (ttl += 6) * 2000 / renewalsPerTtl + 490
        const locks = open({ ttl })
        try {
            await locks.withLock("before", renewals(1))
            await reset()
            await locks.withLock("after", renewals(2))
        }
        finally {
            await locks.close()
        }
    }, { explains: ({ code }) => code === "ERR_LOCK_LOST" && performance.now() > overdue })
}
