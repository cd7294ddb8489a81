// A profiler in NODE_OPTIONS, whose signals come while the program starts over.
import assert from "node:assert/strict"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { test } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { place } from "./machine.mjs"
import { run } from "./programs.mjs"

watchLeaks()

/** So many samples that one comes in the wrong moment, most of the time. */
const PROFILER = `const session = new (require("node:inspector").Session)()
    session.connect()
    session.post("Profiler.enable")
    session.post("Profiler.setSamplingInterval", { interval: 100 })
    session.post("Profiler.start")`

test("a profiler's signal does not end the program, and the command does not ignore it", async (t) => {
    const { folder, url } = place(t)
    writeFileSync(join(folder, "profiler.cjs"), PROFILER)
    const env = { NODE_OPTIONS: `-r ${JSON.stringify(join(folder, "profiler.cjs"))}` }
    for (let round = 0; round < 8; round++) {
        const { code, stdout } = await run(t, "ipc-mutex", [ "exec", url, "--", "grep", "SigIgn", "/proc/self/status" ], { env })
        assert.equal(code, 0)
        assert.match(stdout, /^SigIgn:\s+0+$/m)
    }
})
