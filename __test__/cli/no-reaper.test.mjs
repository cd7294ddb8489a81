// The command's process group where its orphans go to the system's first process: on macOS, and on Linux with no-reaper.c.
import assert from "node:assert/strict"
import { execFileSync, spawnSync } from "node:child_process"
import { readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { test } from "node:test"
import { fileURLToPath } from "node:url"
import { opened } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { alive } from "../support/processes.mjs"
import { onUnix } from "../support/systems.mjs"
import { waitFor } from "../support/waiting.mjs"
import { run, start } from "./programs.mjs"

watchLeaks()

const folder = lockFolder(), isLinux = process.platform === "linux"
const skip = onUnix.skip || isLinux && spawnSync("cc", [ "--version" ]).status !== 0 && "needs a C compiler"
const env = isLinux ? { LD_PRELOAD: join(folder, "no-reaper.so") } : {}
if (isLinux && !skip)
    execFileSync("cc", [ "-shared", "-fPIC", "-o", env.LD_PRELOAD, fileURLToPath(new URL("no-reaper.c", import.meta.url)) ])

/** Ignores SIGTERM, and works while the file `work` exists. It closes its output, so the job's output ends with `exec`. */
const WORKER = "trap '' TERM; echo $$; exec >/dev/null 2>&1; while [ -e work ]; do sleep 0.05; done"
let count = 0

/** Starts a script that puts a worker into the background, and then runs `rest`. */
async function startScript (t, rest) {
    const cwd = lockFolder(t), url = `lpm:job-${++count}?dir=${encodeURIComponent(folder)}`
    writeFileSync(join(cwd, "work"), WORKER)
    const job = start(t, "ipc-mutex", [ "exec", "--kill-after", "0.5", url, "--", "sh", "-c", `echo $$ >script; sh work & ${rest}` ], { cwd, env })
    await job.says("\n")
    const script = Number(readFileSync(join(cwd, "script"), "utf8"))
    return { job, url, script, worker: Number(job.stdout), finish: () => rmSync(join(cwd, "work")) }
}

for (const [ ending, rest, signal ] of [ [ "has ended", "exit 3" ], [ "was ended by SIGTERM", "wait", "SIGTERM" ] ])
    test(`without a reaper, a worker keeps the lock after its script ${ending}`, { skip }, async (t) => {
        const { job, url, script, worker, finish } = await startScript(t, rest)
        if (signal)
            job.signal(signal)
        await waitFor(() => !alive(script), { timeout: 60_000, what: "the script to end" })
        assert.equal((await run(t, "ipc-mutex", [ "exec", "-w", "1", url, "--", "true" ])).code, 1)
        assert.equal(job.result, undefined)
        finish()
        await job.end()
        assert.equal(alive(worker), false)
        assert.equal((await run(t, "ipc-mutex", [ "exec", url, "--", "true" ])).code, 0)
    })

test("without a reaper, --kill-after ends a worker that outlives its script after a lost lock", { skip }, async (t) => {
    const { job, url, worker } = await startScript(t, "wait")
    await (await (await opened(t, url)).lock({ steal: true })).release()
    const { code, stderr } = await job.end()
    assert.equal(code, 75)
    assert.match(stderr, /killing its remaining processes/)
    assert.equal(alive(worker), false)
})
