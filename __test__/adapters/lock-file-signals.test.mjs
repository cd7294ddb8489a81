// What a signal does to the lock folders of ipc-mutex/proper-lockfile.
import assert from "node:assert/strict"
import { spawnSync } from "node:child_process"
import { existsSync } from "node:fs"
import { join } from "node:path"
import { describe, test } from "node:test"
import { startChild } from "../support/children.mjs"
import { lockFolder } from "../support/lock-folder.mjs"

/** A process that runs `before`, takes a lock, runs `after`, and stays. */
async function holder (t, { before = "", after = "", options = "" }, how) {
    const file = join(lockFolder(t), "data")
    const program = `import { createRequire } from "node:module"
        const require = createRequire(${JSON.stringify(import.meta.url)}), file = process.argv[2]
        ${before}
        const release = await require("ipc-mutex/proper-lockfile").lock(file, { realpath: false, ${options} })
        ${after}
        process.on("message", () => process.send("alive"))
        process.send("held")`
    const child = await startChild(t, `data:text/javascript,${encodeURIComponent(program)}`, [ file ], how)
    await child.message("held")
    return { child, file, folder: `${file}.lock` }
}

describe("a signal", () => {
    const original = "require('proper-lockfile').lockSync(file + 2, { realpath: false })"
    const copy = `Object.keys(require.cache).filter((path) => path.includes("proper-lockfile")).forEach((path) => delete require.cache[path])
        require("ipc-mutex/proper-lockfile").lockSync(file + 2, { realpath: false })`
    for (const [ signal, when, program ] of [
        [ "SIGTERM", "of a holder", {} ],
        [ "SIGINT", "with the option fs", { options: "fs: { ...require('node:fs') }" } ],
        [ "SIGHUP", "beside another copy of the package", { after: copy } ],
        [ "SIGTERM", "with signal-exit loaded before", { before: original } ],
        [ "SIGTERM", "with signal-exit loaded after", { after: original } ],
        [ "SIGTERM", "whose own listener raises it again", { before: "process.once('SIGTERM', () => process.kill(process.pid))" } ],
        [ "SIGTERM", "that has released", { after: "await release()" } ]
    ])
        test(`${signal} ends the process ${when}, and leaves no folder`, async (t) => {
            const { child, file, folder } = await holder(t, program)
            assert.deepEqual(await child.kill(signal), { code: null, signal })
            assert.deepEqual([ folder, `${file}2.lock` ].filter(existsSync), [])
        })

    test("that the program handles leaves the lock held", async (t) => {
        const { child, folder } = await holder(t, { before: "process.once('SIGTERM', () => process.send('handled'))" })
        process.kill(child.pid, "SIGTERM")
        await child.message("handled")
        await child.send("ping")
        await child.message("alive")
        assert.ok(existsSync(folder))
    })

    test("ends process 1 of a container too, which would go on without its lock", async (t) => {
        const namespace = [ "--pid", "--fork", "--kill-child", "--mount-proc" ]
        if (spawnSync("unshare", [ ...namespace, "true" ]).status !== 0)
            return t.skip("needs the right to make a pid namespace")
        const how = { execPath: "unshare", execArgv: [ ...namespace, process.execPath ] }
        const { child, folder } = await holder(t, { after: "process.on('message', () => process.kill(process.pid))" }, how)
        await child.send("stop")
        assert.deepEqual([ (await child.exit()).code, existsSync(folder) ], [ 143, false ])
    })
})
