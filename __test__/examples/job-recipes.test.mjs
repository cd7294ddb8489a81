// The short programs of docs/schedules.md and docs/leaders.md, run as the pages show them.
import assert from "node:assert/strict"
import { once } from "node:events"
import { test } from "node:test"
import { LockManager } from "../../index.mjs"
import { waitFor } from "../support/children.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { blocks } from "./blocks.mjs"

watchLeaks()

const LONG = { timeout: 120_000 }

/** Runs the block of page `path` that contains `text`, with the properties of `scope` as its variables. */
function runBlock (path, text, scope) {
    const { code } = blocks(path, [ "javascript" ]).find((block) => block.code.includes(text))
    new Function(...Object.keys(scope), code)(...Object.values(scope))
}

test("a job gives up after three attempts, notifies once, and shows as healthy", async (t) => {
    const locks = new LockManager("spm:"), steps = []
    t.after(() => locks.shutdown())
    // The first run starts at once, and the next scheduled time is months away.
    const cron = `0 3 1 ${(new Date().getUTCMonth() + 6) % 12 + 1} *`
    runBlock("docs/schedules.md", "status.failures", {
        locks: {
            schedule: (name, options, job) => locks.schedule(name, { ...options, cron, timeZone: "UTC", immediately: true, onError () {} }, job),
            jobStatus: (name) => locks.jobStatus(name)
        },
        notify: () => steps.push("notify"),
        exportOrders () {
            steps.push("attempt")
            throw new Error("the export failed")
        }
    })

    await waitFor(async () => (await locks.lastRun("export"))?.state === "succeeded", { ...LONG, what: "the job to give up" })
    assert.deepEqual(steps, [ "attempt", "attempt", "attempt", "notify" ])
    const { health, failures } = await locks.jobStatus("export")
    assert.deepEqual({ health, failures }, { health: "ok", failures: 0 })
})

test("after a hot reload, the old leader stops and the new code leads", async (t) => {
    const locks = new LockManager("spm:"), shared = {}, steps = []
    t.after(() => locks.shutdown())
    for (const version of [ "old", "new" ]) {
        async function followFeed ({ signal }) {
            steps.push(`${version} leads`)
            await once(signal, "abort")
            steps.push(`${version} stops`)
        }
        runBlock("docs/leaders.md", "feedLeader", { locks, globalThis: shared, followFeed })
        await waitFor(() => steps.includes(`${version} leads`), { ...LONG, what: `the ${version} leader` })
    }
    assert.deepEqual(steps, [ "old leads", "old stops", "new leads" ])
})
