// What docs/troubleshooting.md advises for a job that crashes each instance.
import assert from "node:assert/strict"
import { join } from "node:path"
import { test } from "node:test"
import { LockManager } from "../../index.mjs"
import { startChild, waitFor } from "../support/children.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { onUnix } from "../support/systems.mjs"
import { blocks, page, root } from "./blocks.mjs"

async function afterCrashes (t) {
    const env = { IPC_MUTEX_URL: `lpm:?dir=${encodeURIComponent(lockFolder(t))}` }, locks = new LockManager(env.IPC_MUTEX_URL)
    t.after(() => locks.close())
    const run = (script, args) => startChild(t, script, args, { env }), start = (...args) => run(new URL("crashing-job.mjs", import.meta.url), args)
    const first = await start("00:30")
    await first.message("started")
    await first.kill()
    for (const time of [ "01:00", "02:10" ]) {
        assert.equal((await (await start(time)).exit()).signal, "SIGKILL")
        await waitFor(async () => !await locks.isLocked("shop:bill"))
    }
    return { locks, run, start }
}

test("the command keeps the job from starting, and the fixed job catches up afterwards", onUnix, async (t) => {
    const { locks, run, start } = await afterCrashes(t)
    const holder = await run(join(root, "bin/ipc-mutex.js"), page("docs/troubleshooting.md").match(/`ipc-mutex (exec [^`]* sleep \d+)`/)[1].split(" "))
    await waitFor(() => locks.isLocked("shop:bill"))
    const broken = await start("02:20")
    await broken.message("refused")
    assert.equal((await broken.kill("SIGTERM")).signal, "SIGTERM")
    const fixed = await start("02:30", "fixed")
    await fixed.message("refused")
    await holder.kill("SIGTERM")
    await waitFor(() => fixed.send("tick").then(() => fixed.has("ran")))
    assert.deepEqual([ (await fixed.message("ran")).hour, (await fixed.message("ran")).hour ], [ 1, 2 ])
})

test("the script skips the crashing run, and the next one runs", onUnix, async (t) => {
    const { run, start } = await afterCrashes(t), { code } = blocks("docs/troubleshooting.md", [ "js" ]).find(({ file }) => file === "skip.mjs")
    const program = `Date.now = () => ${Date.parse("2020-01-01T02:15Z")}\n${code.replace("ipc-mutex", new URL("../../index.mjs", import.meta.url))}`
    const script = await run(`data:text/javascript,${encodeURIComponent(program)}`, [ "shop:bill" ])
    await script.success()
    assert.match(script.stdout, /T01:00.*ran: true/)
    assert.equal((await (await start("02:20")).message("ran")).hour, 2)
})
