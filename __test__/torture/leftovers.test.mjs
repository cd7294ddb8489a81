import assert from "node:assert/strict"
import { test } from "node:test"
import { mayStay } from "./leftovers.mjs"

const DEAD = { pid: 1, token: 7 }, LIVING = { pid: 2, token: 8 }

test("a lock's record may stay only if all its entries are those of killed clients", () => {
    for (const start of [ "record lock/a", "lock a", "Lease ipc-mutex-lock-a-0f" ]) {
        const stays = (lists) => mayStay(`${start}: ${JSON.stringify({ v: 1, held: [], queue: [], ...lists })}`, new Set([ DEAD.pid ]))
        assert.equal(stays({ held: [ DEAD ], queue: [ DEAD ], robbed: [ DEAD ] }), true)
        assert.equal(stays({}), false)
        for (const list of [ "held", "queue", "robbed" ])
            assert.equal(stays({ held: [ DEAD ], [list]: [ DEAD, LIVING ] }), false, list)
    }
})

test("a kill excuses no open connection and no other key", () => {
    const traces = [ "1 open connection", "key a/lock", "key a/token" ]
    assert.deepEqual(traces.filter((trace) => mayStay(trace, new Set([ DEAD.pid ]))), [ "key a/token" ])
})
