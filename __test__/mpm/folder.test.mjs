// The lock table that the processes of a cluster share, and the folder in which it is.
import { test, describe } from "node:test"
import assert from "node:assert/strict"
import { spawnSync } from "node:child_process"
import { existsSync, mkdtempSync, readdirSync, readlinkSync, rmSync, writeFileSync } from "node:fs"
import { createRequire } from "node:module"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import { watchLeaks } from "../support/leaks.mjs"
import { waitFor } from "../support/waiting.mjs"
import { alive, signal, state } from "../support/processes.mjs"
import { startPrimary } from "./stage.mjs"
import Mutex from "../../index.mjs"

watchLeaks()

/** Nobody has these. */
const ANNA = 61_201, BEN = 61_202

/** Where the table is that a process has open. */
const folderOf = (pid) => dirname(readdirSync(`/proc/${pid}/fd`).map((each) => readlinkSync(`/proc/${pid}/fd/${each}`))
    .find((path) => /ipc-mutex-(\d+-)?clusters\/.*\/gate$/.test(path)))

async function stage (t, count) {
    const primary = await startPrimary(t)
    const workers = await Promise.all(Array.from({ length: count }, () => primary.fork()))
    for (const each of workers)
        await each.do("open", "m", "mpm:lock")
    return [ primary, ...workers ]
}

describe("a shared table", { skip: process.platform !== "linux" && "no table is shared here" }, () => {
    test("a primary that stands still delays nobody", async (t) => {
        const folder = mkdtempSync(join(tmpdir(), "mpm-"))
        t.after(() => rmSync(folder, { recursive: true }))
        const [ primary, ...workers ] = await stage(t, 3)
        for (const each of workers)
            each.order("takeTurns", "m", 200, folder)
        // It has passed the orders on.
        await primary.do("load")
        signal(primary.pid, "SIGSTOP")
        await waitFor(() => state(primary.pid) === "T", { what: "the primary to stop" })
        writeFileSync(join(folder, "go"), "")
        await waitFor(() => workers.every(({ pid }) => existsSync(join(folder, String(pid)))), { what: "all turns" })
        assert.equal(state(primary.pid), "T")
        signal(primary.pid, "SIGCONT")
        await primary.do("open", "m", "mpm:lock")
        assert.equal(await primary.do("tryAcquire", "m"), true)
    })

    test("the last process of a cluster removes it, and the next cluster what killed ones have left", async (t) => {
        const [ primary, ...workers ] = await stage(t, 3)
        const folder = folderOf(primary.pid)
        for (const { pid } of workers)
            assert.equal(folder, folderOf(pid))
        signal(primary.pid, "SIGKILL")
        await waitFor(() => !workers.some(({ pid }) => alive(pid)), { what: "the workers to end" })
        assert.equal(existsSync(folder), false)
        const lonely = await startPrimary(t)
        await lonely.do("open", "m", "mpm:lock")
        const left = folderOf(lonely.pid)
        signal(lonely.pid, "SIGKILL")
        await waitFor(() => !alive(lonely.pid), { what: "the primary to end" })
        // The clusters of other tests tidy up as well: one of them may have done so by now, or be at it.
        const next = await startPrimary(t)
        await next.do("open", "m", "mpm:lock")
        await waitFor(() => !existsSync(left), { what: "the folder of the killed one to go" })
        assert.equal(existsSync(folderOf(next.pid)), true)
    })

    test("if somebody deletes it, all holds are lost, and the cluster goes on with a new one", async (t) => {
        const [ primary, ...workers ] = await stage(t, 2)
        await workers[0].do("lock", "m", "hold")
        const folder = folderOf(primary.pid)
        rmSync(folder, { recursive: true })
        // Until it hears of that, it may still give back what it held.
        await waitFor(async () => !await workers[0].do("blockAndLook", "hold", "/"), { what: "the loss" })
        await assert.rejects(workers[0].do("unlock", "hold"), { code: "ERR_LOCK_LOST" })
        await workers[1].do("acquire", "m")
        assert.equal(await workers[0].do("tryAcquire", "m"), false)
        await primary.do("open", "m", "mpm:lock")
        assert.equal(await primary.do("tryAcquire", "m"), false)
        assert.equal(folderOf(primary.pid), folder)
    })

    test("a worker that finds another folder at its path gets an error", async (t) => {
        const wrapper = [ "unshare", "--mount", "sh", "-c", "mount -t tmpfs none /dev/shm && exec \"$@\"", "sh" ]
        if (process.getuid() !== 0 || spawnSync(wrapper[0], [ ...wrapper.slice(1), "true" ]).status !== 0)
            return t.skip("no folder can be mounted here")
        const [ primary ] = await stage(t, 1)
        const elsewhere = await primary.fork("worker.mjs", wrapper)
        await assert.rejects(elsewhere.do("open", "m", "mpm:lock"), { code: "ERR_PRIMARY", message: /cannot use the lock table/ })
    })

    test("if it has no room for a lock, open() says so", async (t) => {
        const native = createRequire(import.meta.url)("../../lib/addon/native.js")
        t.mock.method(native, "machineOpen", () => ({ code: "ERR_SERVER", message: `lock table ${native.machinePrivate()}/table is full` }))
        await assert.rejects(new Mutex("mpm:one-too-many").open(), { code: "ERR_SERVER", message: "lock table [private]/table is full" })
    })

    test("workers that are other users share it with root, whenever they become so", { skip: process.getuid?.() !== 0 && "root alone can" }, async (t) => {
        const primary = await startPrimary(t, { changesUser: true })
        const [ anna, ben ] = [ await primary.fork(), await primary.fork() ]
        await anna.do("load")
        await anna.do("become", ANNA)
        for (const each of [ anna, ben, primary ])
            await each.do("open", "m", "mpm:lock")
        await ben.do("become", BEN)
        for (const [ holder, waiter ] of [ [ anna, ben ], [ ben, primary ], [ primary, anna ], [ ben, anna ] ]) {
            await holder.do("acquire", "m")
            const granted = waiter.order("acquire", "m")
            await waitFor(async () => (await holder.do("query", "m")).pending.length === 1, { what: "a waiter" })
            await holder.do("release", "m")
            await granted
            await waiter.do("release", "m")
        }
    })
})
