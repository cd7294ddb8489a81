// How contenders take turns, and what the loads make of their holds; with made-up contenders.
import assert from "node:assert/strict"
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { test } from "node:test"
import { calls, inThread, steady } from "../../benches/harness/alone.mjs"
import { connector } from "../../benches/harness/connector.mjs"
import { order } from "../../benches/harness/contended.mjs"
import { takeOver } from "../../benches/harness/handover.mjs"
import { batches, measure } from "../../benches/harness/rounds.mjs"
import { takeTurns } from "../../benches/harness/slices.mjs"
import { finishSteady, prepareSteady, steadySlice } from "../../benches/workloads/steady.mjs"

const NO_LOCK = "export const none = () => ({ lock: () => ({ acquire () {}, release () {} }), under: (...args) => args.at(-1)(AbortSignal.any([])) })"

/** A contender that lets everybody in. */
function withoutLock (t) {
    const clone = mkdtempSync(join(tmpdir(), "slices-"))
    t.after(() => rmSync(clone, { recursive: true }))
    mkdirSync(join(clone, "benches/contenders"), { recursive: true })
    writeFileSync(join(clone, "benches/contenders/broken.mjs"), NO_LOCK)
    return { file: "broken", name: "none", clone }
}

const LOADS = {
    ...Object.fromEntries([ "pairs", "calls", "permits" ].map((kind) => [ `${kind} in one thread`, inThread({ kind, callers: 2 }) ])),
    "steady callers": steady({ callers: 2 }),
    "calls on a server": calls({})
}

for (const [ name, load ] of Object.entries(LOADS))
    test(`${name}: a contender that lets everybody in fails the run`, async (t) => {
        await assert.rejects(takeTurns([ { load, contender: withoutLock(t), target: { permits: 1 } } ], { quick: true }), /holders/)
    })

test("an interrupting call that does not wait for the holder fails the run", async (t) => {
    await assert.rejects(takeTurns([ { load: takeOver, contender: withoutLock(t), target: {} } ], { quick: true }), /before the holder let go/)
})

test("steady callers stay queued between slices, and all end with the round", async () => {
    let calls = 0, last
    const client = {
        under (_, fn) {
            calls++
            return last = Promise.resolve(last).then(fn).finally(() => calls--)
        }
    }
    await prepareSteady({ client, callers: 100, milliseconds: 1 })
    for (let slice = 0; slice < 3; slice++) {
        assert.ok(await steadySlice({ milliseconds: 1 }) > 0)
        await new Promise(setImmediate)
        assert.equal(calls, 100)
    }
    assert.ok((await finishSteady({ client, target: {} })).perSecond > 0)
    assert.equal(calls, 0)
})

test("a steady caller that fails ends the run with its error", async () => {
    const client = { under: () => Promise.reject(new Error("refused")) }
    await assert.rejects(prepareSteady({ client, milliseconds: 1 }), /refused/)
})

test("a contender that takes a build measures the package of a clone that lacks its file", async (t) => {
    const { clone } = withoutLock(t)
    writeFileSync(join(clone, "index.js"), "exports.LockManager = class { withLock (name) { return `the clone locks ${name}` } }")
    const connect = await connector({ file: "callers", name: "withLock", takesBuild: true, clone })
    assert.equal(connect({ url: "spm:" }).under("a"), "the clone locks a")
})

test("the contenders of a batch take turns slice by slice, in processes of their own, and keep their own values", async (t) => {
    const contender = withoutLock(t), turns = [], pids = new Set()
    let working = 0, closed = 0
    const scenario = (name, processes, values) => ({
        name, metrics: [ { key: "value" } ],
        contenders: values.map((value) => ({ ...contender, value })),
        reach: (_, opened) => {
            opened.push({ close: () => closed++ })
            return {}
        },
        load: { processes, slices: 3, start: async (agents, { value }) => ({
            async slice () {
                assert.equal(working++, 0)
                agents.forEach(({ pid }) => pids.add(pid))
                turns.push(value)
                await new Promise(setImmediate)
                working--
            },
            values: () => ({ value })
        }) }
    })
    const results = await measure([ scenario("one", 1, [ 1, 2 ]), scenario("other", 2, [ 3 ]) ], undefined, { rounds: 2 })
    assert.deepEqual(results.map((each) => each.map(({ values }) => values.value)), [ [ [ 1, 1 ], [ 2, 2 ] ], [ [ 3, 3 ] ] ])
    assert.deepEqual(Array.from({ length: 6 }, () => turns.splice(0, 3).sort()), Array(6).fill([ 1, 2, 3 ]))
    assert.deepEqual([ turns.length, pids.size, closed ], [ 0, 8, 4 ])
})

test("a load with a long warm-up starts once, and its first round is discarded", async (t) => {
    const steps = [], step = (name) => async () => steps.push(name)
    let round = 0
    const player = { warmUp: step("warm"), slice: step("slice"), finish: step("finish"), values: () => ({ round: round++ }) }
    const load = { slices: 1, warmUps: 2, start: () => step("start")().then(() => player) }
    const [ [ { values } ] ] = await measure([ { load, contenders: [ withoutLock(t) ], metrics: [ { key: "round" } ] } ], {}, { rounds: 2 })
    assert.deepEqual(steps, [ "start", "warm", "warm", "slice", "slice", "slice", "finish" ])
    assert.deepEqual(values.round, [ 1, 2 ])
})

test("scenarios are measured together only if they name one batch", () => {
    const scenarios = [ { name: "a", batch: "x" }, { name: "b" }, { name: "c", batch: "x" }, { name: "d" } ]
    assert.deepEqual(batches(scenarios).map((batch) => batch.map(({ name }) => name)), [ [ "a", "c" ], [ "b" ], [ "d" ] ])
})

test("without slices, each contender keeps its own values, although their order alternates", async () => {
    const turns = []
    const run = async (contender) => {
        turns.push(contender.value)
        return contender
    }
    const [ results ] = await measure([ { contenders: [ { value: 1 }, { value: 2 } ], metrics: [ { key: "value" } ], run } ], {}, { rounds: 2 })
    assert.deepEqual(turns, [ 1, 2, 2, 1 ])
    assert.deepEqual(results.map(({ values }) => values.value), [ [ 1, 1 ], [ 2, 2 ] ])
})

test("a hold is out of order if it overtakes a call that is older by more than the tolerance", () => {
    const hold = (asked, entered) => ({ asked, entered, left: entered + 8 })
    // The second overtakes the third within the tolerance. The fourth overtakes the last, which is served after the end.
    const holds = [ hold(0, 10), hold(4, 20), hold(2, 30), hold(35, 40), hold(15, 50) ]
    assert.deepEqual(order(holds, 45, 5), { count: 5, inOrder: 75, gap: 2 })
    assert.throws(() => order([ hold(0, 10), hold(0, 17) ], 45, 5), /NOT EXCLUSIVE/)
})

test("a shared contender is measured once, and each scenario of the batch gets its values", async (t) => {
    const own = withoutLock(t), shared = { ...own, isShared: true }
    const load = { slices: 1, start: async (_, __, target) => ({ slice () {}, values: () => target }) }
    const batch = [ 1, 2 ].map((value) => ({ load, contenders: [ shared, own ], metrics: [ { key: "value" } ], reach: () => ({ value }) }))
    const results = await measure(batch, {}, { rounds: 1 })
    assert.deepEqual(results.map((each) => each.flatMap(({ values }) => values.value)), [ [ 1, 1 ], [ 1, 2 ] ])
})
