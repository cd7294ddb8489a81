// A worker that is cut off from its primary believes in nothing that it hears of late, whatever its listeners do.
import { test } from "node:test"
import assert from "node:assert/strict"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { startChild } from "../support/children.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { onUnix } from "../support/systems.mjs"
import { waitFor } from "../support/waiting.mjs"

watchLeaks()

const WAYS = {
    "a shared table": [ {}, process.platform === "linux" ],
    "messages alone": [ { IPC_MUTEX_SHARED_TABLE: "off" }, process.platform !== "win32" ]
}

for (const [ way, [ env, isPossible ] ] of Object.entries(WAYS))
    for (const where of [ "worker", "thread" ])
        test(`${way}: a ${where} that hears of a grant when it has been cut off does not believe in it, and its signals know`,
            { skip: !isPossible && "this system cannot tell" }, async (t) => {
                const folder = mkdtempSync(join(tmpdir(), "cut-off-"))
                t.after(() => rmSync(folder, { recursive: true }))
                const child = await startChild(t, new URL("./programs/cut-off.mjs", import.meta.url), [ folder, where ], { env })
                // A worker that does not know of the cut would never exit.
                const [ , signals ] = await waitFor(() => /^signal (.*)\n/m.exec(child.stdout), { timeout: 60_000, what: "the state of the signals" })
                assert.equal(signals, "true true ERR_LOCK_LOST")
                await child.exit({ timeout: 60_000 })
                const lines = child.stdout.trim().split("\n")
                assert.ok(!lines.includes("believes"), child.stdout)
                for (const call of [ "acquire", "withLock", "lock" ])
                    assert.ok(lines.some((line) => new RegExp(`^${call} ERR_(PRIMARY|CLOSED|LOCK_LOST)$`).test(line)), `${call}: ${child.stdout}`)
                assert.equal(lines.filter((line) => line === "closed").length, 2, child.stdout)
                for (const line of [ "lost ERR_LOCK_LOST", "taken ERR_LOCK_LOST", "release ERR_LOCK_LOST", "over" ])
                    assert.ok(lines.includes(line), child.stdout)
            })

for (const [ way, [ env, isPossible ] ] of Object.entries(WAYS))
    test(`${way}: a worker that computes sees that its primary has been killed`, { skip: !isPossible && "this system cannot tell" }, async (t) => {
        const child = await startChild(t, new URL("./programs/orphan.mjs", import.meta.url), [], { env })
        await child.exit({ timeout: 60_000 })
        assert.equal(child.stdout, "false true\ntrue false\n")
    })

test("another file with the descriptor of a closed channel is not taken for the channel", onUnix, async (t) => {
    const child = await startChild(t, new URL("./programs/reused.mjs", import.meta.url), [], { env: { IPC_MUTEX_SHARED_TABLE: "off" } })
    await child.exit({ timeout: 60_000 })
    assert.equal(child.stdout, "false true\nfalse false true\n")
})
