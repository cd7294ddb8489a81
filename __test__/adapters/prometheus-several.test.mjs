// How ipc-mutex/prometheus counts calls for several names. On a server, such a call tries its locks before it waits for them.
import assert from "node:assert/strict"
import { subscribe, unsubscribe } from "node:diagnostics_channel"
import { describe, test } from "node:test"
import { LockManager } from "ipc-mutex"
import { measureLocks } from "ipc-mutex/prometheus"
import * as client from "prom-client"
import { atEnd } from "../support/ending.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { servers } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { served } from "../testing/served.mjs"

const PATIENT = { ttl: 60, connect_timeout: 30 }
const STORES = {
    spm: () => "spm:",
    mpm: () => "mpm:",
    lpm: (t) => `lpm:?dir=${encodeURIComponent(lockFolder(t))}`,
    ...Object.fromEntries(Object.entries(servers).map(([ name, start ]) => [ name, async (t) => (await start(t)).url("", PATIENT) ]))
}

function manager (t, url, options) {
    const locks = new LockManager(url, options)
    atEnd(t, () => locks.close())
    return locks
}

/** Measures from now on. `outcomes()` gives the number of waits by outcome. */
function measured (t) {
    const registry = new client.Registry(), values = async (name) => (await registry.getSingleMetric(name).get()).values
    atEnd(t, measureLocks(client, { registry }))
    return async function outcomes () {
        const counts = (await values("ipc_mutex_wait_seconds")).filter(({ metricName }) => metricName.endsWith("_count"))
        return Object.fromEntries(counts.map(({ labels, value }) => [ labels.outcome, value ]))
    }
}

/** Another manager holds "b" from before the measurement. */
async function contended (t, url, options) {
    const other = manager(t, url), held = await other.lock("b"), locks = manager(t, url, options)
    const hasWaiter = async () => (await other.query()).pending.some(({ name }) => name === "b")
    return { locks, held, outcomes: measured(t), waiter: () => waitFor(hasWaiter, { what: "a waiter" }) }
}

const NAMES = [ "a", "b", "c" ]

/** Each has the options of the manager, and the call. The manager has not opened yet. */
const WAITING_CALLS = {
    "an exclusive call": [ {}, (locks) => locks.withLock(NAMES, () => {}) ],
    "a shared call": [ {}, (locks) => locks.withLock(NAMES, { shared: true }, () => {}) ],
    "a watched call": [ { warnAfter: 600_000, detectDeadlocks: true }, (locks) => locks.withLock(NAMES, () => {}) ],
    "a reentrant call": [ { reentrant: true }, (locks) => locks.withLock(NAMES, () => locks.withLock([ "a", "b" ], () => {})) ],
    "a nest of Web Locks": [ {}, (locks) => locks.request("a", () => locks.request("b", () => {})) ]
}

for (const [ store, start ] of Object.entries(STORES))
    test(store, async (suite) => {
        const url = await start(suite)

        for (const [ title, [ options, call ] ] of Object.entries(WAITING_CALLS))
            await suite.test(`${title} that waits and succeeds has only grants`, async (t) => {
                const { locks, held, outcomes, waiter } = await contended(t, url, options), calling = call(locks)
                await waiter()
                await held.release()
                await calling
                assert.deepEqual(Object.keys(await outcomes()), [ "granted" ])
            })

        await suite.test("a call that is aborted in its wait counts as that, once", async (t) => {
            const { locks, outcomes, waiter } = await contended(t, url), controller = new AbortController()
            const rejected = assert.rejects(locks.lock([ "a", "b" ], { signal: controller.signal }), { name: "AbortError" })
            await waiter()
            controller.abort()
            await rejected
            const { granted, ...others } = await outcomes()
            assert.deepEqual([ granted > 0, others ], [ true, { aborted: 1 } ])
        })

        await suite.test("a call that times out counts as that, and not as busy", async (t) => {
            const { locks, outcomes } = await contended(t, url)
            await locks.open()
            await assert.rejects(locks.lock(NAMES, { timeout: 100 }), { code: "ERR_TIMEOUT" })
            assert.deepEqual(Object.keys(await outcomes()).filter((outcome) => outcome !== "granted"), [ "ERR_TIMEOUT" ])
        })

        await suite.test("a tryLock() that fails counts as busy", async (t) => {
            const { locks, outcomes } = await contended(t, url)
            assert.equal(await locks.tryLock(NAMES), null)
            assert.ok((await outcomes()).busy > 0)
        })
    })

describe("the tries ahead", () => {
    test("of free names count as one grant each", async (t) => {
        const { locks } = served(t), outcomes = measured(t)
        await locks.withLock(NAMES, () => {})
        assert.deepEqual(await outcomes(), { granted: 3 })
    })

    test("count as timeouts if the server is silent", async (t) => {
        const server = await servers.redis(t), locks = manager(t, server.url("", PATIENT))
        await locks.withLock("a", () => {})
        const outcomes = measured(t)
        await server.pause()
        await assert.rejects(locks.lock(NAMES, { timeout: 50 }), { code: "ERR_TIMEOUT" }).finally(() => server.resume())
        assert.deepEqual(Object.keys(await outcomes()), [ "ERR_TIMEOUT" ])
    })

    test("are the only spans with the field `ahead`", async (t) => {
        const { locks } = served(t), held = await locks.lock("b"), spans = [], listener = (message) => spans.push(message)
        const shown = () => spans.splice(0).map((span) => `${span.id} ${"ahead" in span ? span.ahead : "absent"}`)
        subscribe("tracing:ipc-mutex:acquire:start", listener)
        t.after(() => unsubscribe("tracing:ipc-mutex:acquire:start", listener))
        await locks.tryLock([ "a", "b" ])
        assert.deepEqual(new Set(shown()).add("a absent"), new Set([ "a absent", "b absent" ]))
        const calling = locks.withLock([ "a", "b" ], () => {})
        await waitFor(() => spans.length === 3, { what: "the wait" })
        await held.release()
        await calling
        assert.deepEqual(shown(), [ "a true", "b true", "b absent" ])
    })
})
