// A release that is called in time succeeds, although the server sees it only after the hold has run out there.
// time limit: 600 s
import assert from "node:assert/strict"
import { describe, test } from "node:test"
import { LockManager } from "../../index.mjs"
import { freshId } from "../support/world.mjs"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { consul, etcd, postgresTable, redis } from "../support/servers.mjs"

watchLeaks()

const LOCKS = {
    "a name": (locks, name) => (options) => locks.lock(name, options),
    "several names": (locks, name) => (options) => locks.lock([ name, `${name}-2` ], options),
    "a permit": (locks, name) => (options) => locks.semaphore(name, { permits: 1 }).lock(options)
}

/** Takes a lock that the server keeps for `lasts` milliseconds, and releases it behind a frozen network until another process has it. */
async function releaseLate (t, server, lockOf, { lasts, maxHold, params }) {
    const proxy = await startProxy(server, t)
    const far = new LockManager(server.url("", { connect_timeout: 300, ...params }, proxy.port))
    const near = new LockManager(server.url("", { connect_timeout: 300, ...params, ttl: 60 }))
    atEnd(t, () => Promise.all([ far.close(), near.close() ]))
    await far.open()
    for (;;) {
        const name = freshId(), begun = performance.now()
        const lock = await lockOf(far, name)({ maxHold }).catch((error) => assert.equal(error.code, "ERR_LOCK_LOST"))
        // On a machine that stands still, the grant or the release may come too late. That round does not count.
        if (lock === undefined)
            continue
        proxy.freeze()
        const wasHeld = !lock.signal.aborted, released = lock.release().then(() => "released", ({ message }) => message)
        const isInTime = wasHeld && performance.now() - begun < lasts / 2
        await (await lockOf(near, name)()).release()
        await proxy.pass()
        const outcome = await released
        if (isInTime)
            return assert.equal(outcome, "released")
    }
}

describe("a late answer to a timely release is no loss", { concurrency: true }, () => {
    for (const [ kind, lockOf ] of Object.entries(LOCKS))
        test(`Redis: ${kind} with maxHold`, async (t) => releaseLate(t, await redis(t), lockOf, { lasts: 5000, maxHold: 5000, params: { ttl: 30 } }))
    for (const [ store, start, params ] of [ [ "Redis", redis, { ttl: 8 } ], [ "a table", postgresTable, { ttl: 8 } ], [ "etcd", etcd, { ttl: 8 } ],
        [ "Consul", consul, { ttl: 10, lockdelay: 1 } ] ])
        test(`${store}: the end of the lease`, async (t) => releaseLate(t, await start(t), LOCKS["a name"], { lasts: params.ttl * 600, params }))
})
