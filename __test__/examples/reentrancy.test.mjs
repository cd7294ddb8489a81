// The manual's program on re-entrancy needs its cure. readme.test.mjs runs the program as it stands.
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { test } from "node:test"
import { startChild } from "../support/children.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { announced } from "./prints.mjs"

watchLeaks()

const guide = readFileSync(new URL("../../docs/nested-calls.md", import.meta.url), "utf8")
const [ , PROGRAM ] = /^## Re-entrancy\n[^]*?^```js\n([^]*?)^```$/m.exec(guide)

test("without AsyncResource.bind(), a task from a shared queue runs beside the holder, and an update is lost", async (t) => {
    const program = PROGRAM.replace("[ AsyncResource.bind(", "[ (").replace("\"ipc-mutex\"", JSON.stringify(new URL("../../index.mjs", import.meta.url)))
    const child = await startChild(t, `data:text/javascript,${encodeURIComponent(program)}`)
    await child.success({ timeout: 120_000 })
    assert.deepEqual([ announced(PROGRAM), child.stdout ], [ [ "2 items" ], "1 items\n" ])
})
