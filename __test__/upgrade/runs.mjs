// The current release stores a run or a schedule's plan. An earlier release then works on the same store, and must neither list nor sweep it.
import assert from "node:assert/strict"
import { spawnSync } from "node:child_process"
import { createRequire } from "node:module"
import { join } from "node:path"
import { freshId } from "../support/world.mjs"
import { waitFor } from "../support/waiting.mjs"
import { RELEASES, managers } from "./releases.mjs"

const { bin, version } = createRequire(RELEASES.earlier)("./package.json")

export const skipsRuns = !/^2\.[23]\./.test(version) && "only 2.2 and 2.3 list and sweep reservations without knowing runs"
export const skipsPlans = !/^2\.[234]\./.test(version) && "only 2.2 to 2.4 list and sweep reservations without knowing plans"

/** Runs `work` between a failed run with `retry`, which leaves only its record, and the check of that record. */
export async function besideRun (t, url, work) {
    const name = freshId(), [ maker ] = await managers(t, url, name, "current")
    await maker.fail({ at: new Date(1000), retry: true, record: true })
    await waitFor(async () => (await maker.lastRun()).state === "failed", { what: "the record" })
    const before = await maker.lastRun()
    await maker.kill()

    await work(name)

    const [ reader ] = await managers(t, url, name, "current")
    assert.deepEqual(await reader.lastRun(), before)
}

/** Runs `work` between a schedule that has never run, which leaves only its plan, and the check of that plan. */
export async function besidePlan (t, url, work) {
    const name = freshId(), [ maker ] = await managers(t, url, name, "current")
    const distantMonth = (new Date().getUTCMonth() + 6) % 12 + 1
    await maker.schedule({ cron: `0 0 1 ${distantMonth} *` })
    await waitFor(async () => await maker.nextRun() !== null && !await maker.isLocked(), { what: "the plan" })
    const before = await maker.nextRun()
    await maker.kill()

    await work(name)

    const [ reader ] = await managers(t, url, name, "current")
    assert.deepEqual(await reader.nextRun(), before)
}

export const leavesRuns = (t, url) => besideRun(t, url, (name) => listAndSweep(t, url, name))
export const leavesPlans = (t, url) => besidePlan(t, url, (name) => listAndSweep(t, url, name))

async function listAndSweep (t, url, name) {
    for (const flags of version.startsWith("2.2.") ? [ [] ] : [ [], [ "--jobs" ] ]) {
        const args = [ join(RELEASES.earlier, "..", bin["ipc-mutex"]), "status", "--json", ...flags, url ]
        const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: "utf8" })
        // Advisory locks cannot be listed.
        assert.ok(status === 0 || stderr.includes("stores no names of locks"), stderr)
        assert.ok(!stdout.includes(name), stdout)
    }
    const [ earlier ] = await managers(t, url, name, "earlier")
    assert.notEqual(await earlier.reserve({ name, ms: 1 }), null)
    await earlier.sweep()
}
