// A history of interrupts under jitter and cuts. upgrade/fleets.mjs plays it beside the previous release.
import assert from "node:assert/strict"
import { test } from "node:test"
import { worldOf } from "../jobs/world.mjs"
import { LockManager } from "../support/manager/world.mjs"
import { postgresTable, redis } from "../support/servers.mjs"
import { checkHistory, playInterrupts } from "./interrupt-history.mjs"

const SEED = Number(process.env.IPC_MUTEX_TEST_SEED ?? 1), FLEET = Array(4).fill({ LockManager, dropsUnsent: true })

for (const [ store, start ] of Object.entries({ Redis: redis, "a table": postgresTable }))
    test(`on ${store}, an interrupt stops the calls before it and no others, under jitter and cuts`, async (t) => {
        await playInterrupts(t, worldOf(await start(t)), FLEET, SEED)
    })

test("the checker accepts a stop by a later interrupt, and refuses each wrong history", () => {
    const holder = { kind: "queued", member: 0, begun: 10, arrived: 11, start: 12, end: 30, stopped: 31 }
    const later = { kind: "newest", member: 1, begun: 20, arrived: 21, start: 40, end: 41 }, unsent = { kind: "newest", begun: 20, isUnsent: true }
    checkHistory([ holder, later ])
    checkHistory([ holder, { ...unsent, member: 0 } ])
    for (const [ calls, message ] of [
        [ [ holder, { ...later, start: 25 } ], /began while another ran/ ],
        [ [ holder, { kind: "button", member: 1, begun: 1, arrived: 2 } ], /without a later interrupt/ ],
        [ [ holder, { ...unsent, member: 1 } ], /without a later interrupt/ ],
        [ [ { ...holder, kind: "plain" }, later ], /without a later interrupt/ ],
        [ [ { ...holder, start: 50, end: 51, stopped: undefined }, later ], /ran after/ ]
    ])
        assert.throws(() => checkHistory(calls), { message })
})
