// time limit: 600 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { mkdirSync, readdirSync, rmSync } from "node:fs"
import { createServer } from "ipc-mutex/testing"
import { manager } from "../support/manager/world.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { onLinux } from "../support/systems.mjs"
import { localMarks } from "./local-marks.mjs"

const PERIOD = { at: new Date(1000) }
const urlOf = (folder) => `lpm:?dir=${encodeURIComponent(folder)}`
const burst = (locks, fn) => Promise.allSettled(Array.from({ length: 600 }, (_, number) => locks.once(`job ${number}`, PERIOD, fn)))

const server = createServer()
after(() => server.close())
localMarks("spm", "spm:")
localMarks("mpm", "mpm:", 10_000)
// Each job flushes a file to a disk of unknown speed. On Linux, mpm: runs the same code in memory.
localMarks("lpm", urlOf(lockFolder()), 1500)
localMarks("test server", server.url)

test("lpm: the event loop turns during a burst", async (t) => {
    const locks = manager(t, { url: () => urlOf(lockFolder(t)) })
    let inTurn = 0
    const counts = await burst(locks, () => {
        setImmediate(() => { inTurn = 0 })
        return ++inTurn
    })
    assert.ok(counts.every(({ value: outcome }) => outcome.value <= 256))
})

test("lpm: close() during a burst drops the marks that wait", async (t) => {
    const folder = lockFolder(t), locks = manager(t, { url: () => urlOf(folder) })
    const outcomes = await burst(locks, () => { locks.close() })
    await locks.close()
    assert.equal(outcomes.at(-1).reason.code, "ERR_CLOSED")
    assert.ok(readdirSync(folder).filter((file) => file.startsWith("period")).length <= 128)
})

test("lpm: a deleted folder is reported, and marks begin anew in its successor", onLinux, async (t) => {
    const folder = lockFolder(t), locks = manager(t, { url: () => urlOf(folder) })
    const runs = async () => (await locks.once("job", PERIOD, () => {})).ran
    await runs()
    rmSync(folder, { recursive: true })
    await assert.rejects(runs(), { code: "ERR_SERVER", message: /does not exist/ })
    mkdirSync(folder)
    assert.deepEqual([ await runs(), await runs() ], [ true, false ])
})
