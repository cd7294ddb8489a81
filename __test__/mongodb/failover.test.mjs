// Elections in a set of three, with the default timeouts of both the set and its clients.
// time limit: 1800 s
// time limit of a test: 900 s
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { fresh } from "../manager/world.mjs"
import { fewest } from "../servers/fewest.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { mongodb } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { HOUR, LONG, cycle, manager, managerAt } from "./managers.mjs"
import { workThrough } from "./workload.mjs"

watchLeaks({ grace: 120_000 })
const server = await mongodb(after, { nodes: 3, password: true, electionTimeout: 10_000 })

/** Each resolves when the primary is gone. */
const FAULTS = {
    "steps down": async () => (await server.primary()).command({ replSetStepDown: 11 }),
    "is killed": async () => (await server.primary()).kill()
}

/** Fails for what must never happen, and resolves with what a slow election may cause. */
async function failOver (t, fault) {
    await server.start()
    // A manager with a function of its own has connections of its own.
    const member = () => managerAt(t, server.uri(), { credentials: () => ({ user: server.user, password: server.password }) })
    const managers = [ member(), member(), member() ], [ holder, waiter ] = managers, [ job, seat ] = [ fresh(), fresh() ]
    const setbacks = [], failed = (what) => (error) => void setbacks.push(`${what}: ${error.code} ${error.message}`)
    const hold = await waitFor(() => holder.lock(fresh()), LONG)
    let isReleased = false, runs = 0
    const waiting = waiter.withLock(hold.name, ({ token }) => (isReleased || hold.signal.aborted) && token > hold.token).catch(failed("the waiter"))
    await waitFor(async () => hold.signal.aborted || setbacks.length > 0 || (await holder.query()).pending.some(({ name }) => name === hold.name), LONG)

    setbacks.push(...await workThrough(managers, async () => {
        await fault().catch(failed("the fault"))
        // One of the processes starts during the election.
        await Promise.all([ holder.tryReserve(seat, HOUR).then(assert.ok, failed("tryReserve()")),
            ...[ ...managers, member() ].map((locks) => locks.once(job, { at: new Date(1000) }, () => runs++).catch(failed("the job"))) ])
    }))
    isReleased = true
    await hold.release().catch(failed("the hold"))
    assert.notEqual(await waiting, false, "the waiter has overtaken the holder")
    assert.ok(runs <= 1, `the job ran ${runs} times`)
    return runs === 1 ? setbacks : [ ...setbacks, "the job did not run" ]
}

test("the address of one secondary leads to the primary", async (t) => {
    const primary = await server.primary(), { port } = server.nodes.find((node) => node !== primary)
    for (const replicaSet of [ "rs", undefined ])
        assert.ok(await cycle(manager(t, server, { replicaSet }, port)))
})

for (const [ what, fault ] of Object.entries(FAULTS))
    test(`the primary ${what}: holds last, waiters keep waiting, and a job that is due runs once`, async (t) => {
        const count = await fewest(1, async () => {
            const setbacks = await failOver(t, fault)
            for (const setback of new Set(setbacks))
                t.diagnostic(setback)
            return setbacks.length
        })
        assert.equal(count, 0)
    })
