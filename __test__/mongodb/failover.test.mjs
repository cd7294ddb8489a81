// Elections in a set of three, with the set's default timeouts. No call may fail.
// time limit: 1800 s
// time limit of a test: 900 s
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { fresh } from "../support/manager/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { mongodb } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { HOUR, LONG, cycle, manager, managerAt } from "./managers.mjs"
import { workThrough } from "./workload.mjs"

watchLeaks({ grace: 120_000 })
const server = await mongodb(after, { nodes: 3, password: true, electionTimeout: 10_000 })

/** Each resolves when the primary is gone. */
const FAULTS = {
    "steps down": () => waitFor(async () => (await server.primary()).command({ replSetStepDown: 11 }), { ...LONG, what: "a step-down" }),
    "is killed": async () => (await server.primary()).kill()
}

/** A primary that steps down names its successor. After a crash, a split vote can double the length of the election, and exceed the default limits. */
const CLIENTS = {
    // A manager with a function of its own has connections of its own.
    "steps down": (t) => managerAt(t, server.uri(), { credentials: () => ({ user: server.user, password: server.password }) }),
    "is killed": (t) => manager(t, server, { connect_timeout: 180 })
}

async function failOver (t, fault, member) {
    await server.start()
    const managers = [ member(), member(), member() ], [ holder, waiter ] = managers, [ job, seat ] = [ fresh(), fresh() ]
    const hold = await holder.lock(fresh())
    let isReleased = false, runs = 0
    const waiting = waiter.withLock(hold.name, ({ token }) => isReleased && token > hold.token).catch((error) => error)
    await waitFor(async () => (await holder.query()).pending.some(({ name }) => name === hold.name), LONG)

    const setbacks = await workThrough(managers, async () => {
        await fault()
        // One of the processes starts during the election.
        await Promise.all([ holder.tryReserve(seat, HOUR).then(assert.ok),
            ...[ ...managers, member() ].map((locks) => locks.once(job, { at: new Date(1000) }, () => runs++)) ])
    })
    assert.deepEqual({ setbacks, runs, isLost: hold.signal.aborted }, { setbacks: [], runs: 1, isLost: false })
    isReleased = true
    await hold.release()
    assert.equal(await waiting, true)
}

test("the address of one secondary leads to the primary", async (t) => {
    const primary = await server.primary(), { port } = server.nodes.find((node) => node !== primary)
    for (const replicaSet of [ "rs", undefined ])
        assert.ok(await cycle(manager(t, server, { replicaSet }, port)))
})

for (const [ what, fault ] of Object.entries(FAULTS))
    test(`the primary ${what}: holds last, waiters keep waiting, and a job that is due runs once`, (t) => failOver(t, fault, () => CLIENTS[what](t)))
