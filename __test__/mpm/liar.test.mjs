// A worker that says what no worker says, and a primary that says what no primary says.
import { test } from "node:test"
import assert from "node:assert/strict"
import { startChild } from "../support/children.mjs"
import { watchLeaks } from "../support/leaks.mjs"

watchLeaks()

for (const [ way, env ] of Object.entries({ "a shared table": {}, "messages alone": { IPC_MUTEX_SHARED_TABLE: "off" } }))
    test(`a worker that sends nonsense harms nobody else, and nothing of it is left, with ${way}`, async (t) => {
        const primary = await startChild(t, new URL("liar-primary.cjs", import.meta.url), [], { env })
        const { ended, seen } = await primary.message("ended")
        assert.deepEqual(ended, [ { role: "work", code: 0, signal: null }, { role: "lie", code: 0, signal: null } ])
        assert.deepEqual(seen, { held: [], pending: [] })
        await primary.success()
        assert.equal(primary.stderr, "")
    })

test("a primary that sends nonsense makes calls of a worker fail, and crashes nothing", async (t) => {
    const seed = process.env.IPC_MUTEX_TEST_SEED ?? "1"
    const primary = await startChild(t, new URL("lying-primary.mjs", import.meta.url), [ seed ])
    await primary.success()
    const ended = JSON.parse(primary.stdout)
    assert.deepEqual(Object.keys(ended).filter((how) => !/^(done|ERR_[A-Z_]+)$/.test(how)), [], `seed ${seed}`)
    assert.ok(ended.done > 0)
})
