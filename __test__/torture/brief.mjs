// The short form of `npm run torture`: eighteen seconds with a fixed seed, and only what holds on any machine, however slow.
import { test } from "node:test"
import assert from "node:assert/strict"
import { torture } from "./torture.mjs"

const SEED = 20_240_601, SECONDS = 18

export function testBriefly (target) {
    test(`${target}: no two hold, tokens grow, every call ends, nothing is left`, async (t) => {
        const { violations, counts, faults } = await torture({ target, seed: SEED, minutes: SECONDS / 60, timed: false, longest: 3000 })
        t.diagnostic(`${target}: ${JSON.stringify(counts)}; ${[ ...faults ].map(([ name, count ]) => `${count} x ${name}`).join(", ")}`)
        assert.deepEqual(violations, [])
        assert.ok(counts.grants > 0, "nobody was granted anything")
        assert.ok(counts.weight > 0 || target === "pgbouncer", "nobody was granted a permit")
        assert.ok(counts.reserved > 0 || [ "pgsql", "pgbouncer" ].includes(target), "nobody was granted a reservation")
    })
}
