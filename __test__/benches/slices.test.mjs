// The benchmarks within one thread, with made-up contenders.
import assert from "node:assert/strict"
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { test } from "node:test"
import { measure } from "../../benches/harness/rounds.mjs"
import { inSlices } from "../../benches/harness/slices.mjs"

const NO_LOCK = "export const none = () => ({ lock: () => ({ acquire () {}, release () {} }), under: (...args) => args.at(-1)() })"

for (const kind of [ "pairs", "calls", "permits" ])
    test(`${kind}: a contender that lets everybody in fails the run`, async (t) => {
        const clone = mkdtempSync(join(tmpdir(), "slices-"))
        t.after(() => rmSync(clone, { recursive: true }))
        mkdirSync(join(clone, "benches/contenders"), { recursive: true })
        writeFileSync(join(clone, "benches/contenders/broken.mjs"), NO_LOCK)
        const runAll = inSlices({ permits: 1 }, { kind, callers: 2 })
        await assert.rejects(runAll([ { file: "broken", name: "none", clone } ], { milliseconds: 1 }), /holders/)
    })

test("each contender keeps its own values, although their order alternates", async () => {
    const orders = []
    const runAll = async (contenders) => {
        orders.push(contenders.map(({ value }) => value))
        return contenders
    }
    const results = await measure({ contenders: [ { value: 1 }, { value: 2 } ], metrics: [ { key: "value" } ], runAll }, {}, { rounds: 2 })
    assert.deepEqual(orders, [ [ 1, 2 ], [ 2, 1 ] ])
    assert.deepEqual(results.map(({ metrics }) => metrics.value.rounds), [ [ 1, 1 ], [ 2, 2 ] ])
})
