// once() with very many names, and with the longest.
import { test } from "node:test"
import assert from "node:assert/strict"
import { randomBytes } from "node:crypto"
import { Mutex } from "ipc-mutex"
import { fresh, manager } from "../support/manager/world.mjs"
import { scaled } from "../support/scale.mjs"

const PERIOD = { at: new Date(1000) }

/** Random, so that no store can compress it. */
function longestName (url) {
    for (let name = randomBytes(3072).toString("base64url"); ; name = name.slice(1))
        try {
            return new Mutex(url, { name }).id
        }
        catch (error) {
            assert.match(error.message, /4096/)
        }
}

/** By default, `count` is more than the 1,000 jobs that a manager claims at a time. */
export function sizes (world, count = scaled(1200, 10_000)) {
    test(`${count} jobs at one tick all run, and all are marked`, async (t) => {
        const locks = manager(t, world), stem = fresh(), runs = Array(count).fill(0)
        const tick = () => Promise.all(runs.map((_, index) => locks.once(`${stem}:${index}`, { ...PERIOD, retry: index % 2 === 1 }, () => runs[index]++)))
        assert.deepEqual(new Set((await tick()).map(({ ran }) => ran)), new Set([ true ]))
        assert.deepEqual(new Set((await tick()).map(({ reason }) => reason)), new Set([ "done" ]))
        assert.deepEqual(new Set(runs), new Set([ 1 ]))
    })

    test("the longest names have marks of their own", async (t) => {
        const locks = manager(t, world), stem = longestName(world.url("")).slice(1), runs = []
        for (const end of "abab")
            await locks.once(stem + end, PERIOD, () => runs.push(end))
        assert.deepEqual(runs, [ "a", "b" ])
    })
}
