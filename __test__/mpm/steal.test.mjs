// Thefts between the processes of a cluster: whoever has the lock loses it, and does nobody any harm by what it does before it hears so.
import { test, describe } from "node:test"
import assert from "node:assert/strict"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { createRequire } from "node:module"
import { join } from "node:path"
import { tmpdir } from "node:os"
import Mutex from "../../index.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { waitFor } from "../support/waiting.mjs"
import { startPrimary } from "./stage.mjs"

watchLeaks()

const LOST = { code: "ERR_LOCK_LOST" }
const free = (who) => waitFor(async () => (await who.do("query", "m")).held.length === 0, { what: "the lock to be free" })

for (const env of [ {}, { IPC_MUTEX_SHARED_TABLE: "off" } ])
    describe(env.IPC_MUTEX_SHARED_TABLE === undefined ? "with a shared table" : "by messages alone", () => {
        test("whoever has the lock loses it to whoever steals it, in every process and thread", async (t) => {
            const primary = await startPrimary(t, { env })
            const [ one, other ] = [ await primary.fork(), await primary.fork() ]
            const all = [ primary, one, other, await one.thread("t") ]
            for (const each of all)
                await each.do("open", "m", "mpm:lock")
            for (const loser of all)
                for (const thief of all) {
                    await loser.do("acquire", "m")
                    const first = await thief.do("lock", "m", "thief", { steal: true })
                    await assert.rejects(loser.do("release", "m"), LOST)
                    const token = await loser.do("lock", "m", "own", { steal: true })
                    assert.ok(BigInt(token) > BigInt(first))
                    await assert.rejects(thief.do("unlock", "thief"), LOST)
                    const { held } = await primary.do("query", "m")
                    assert.deepEqual(held.map((hold) => [ hold.pid, hold.token ]), [ [ loser.pid, token ] ])
                    await loser.do("unlock", "own")
                    await free(primary)
                }
        })

        test("a thief goes before the queue, and what the loser does before it hears of the theft ends no later hold of its own", async (t) => {
            const primary = await startPrimary(t, { env })
            const [ loser, thief ] = [ await primary.fork(), await primary.fork() ]
            for (const each of [ loser, thief, primary ])
                await each.do("open", "m", "mpm:lock")
            const folder = mkdtempSync(join(tmpdir(), "mpm-"))
            t.after(() => rmSync(folder, { recursive: true }))
            for (const deed of [ "acquire", "lock" ]) {
                await loser.do(deed, "m", ...deed === "lock" ? [ "first" ] : [])
                // Through the same object, so it is in the same words.
                const later = loser.order("lock", "m", "later")
                await waitFor(async () => (await primary.do("query", "m")).pending.length === 1, { what: "a waiter" })
                const file = join(folder, deed)
                const late = loser.order("blockAndRelease", deed === "lock" ? "first" : "m", file)
                await thief.do("lock", "m", "thief", { steal: true })
                await thief.do("unlock", "thief")
                writeFileSync(file, "")
                await assert.rejects(late, LOST)
                await later
                assert.equal(await thief.do("tryAcquire", "m"), false)
                await loser.do("unlock", "later")
                await free(primary)
            }
        })

        test("a waiter whose grant is stolen before it was told hears of the theft", async (t) => {
            const primary = await startPrimary(t, { env })
            const holder = await primary.thread("t")
            const waiters = [ primary, await primary.fork() ]
            for (const each of [ holder, ...waiters ])
                await each.do("open", "m", "mpm:lock")
            await primary.do("open", "other", "mpm:lock")
            const folder = mkdtempSync(join(tmpdir(), "mpm-"))
            t.after(() => rmSync(folder, { recursive: true }))
            for (const waiter of waiters) {
                await holder.do("acquire", "m")
                const waiting = waiter.order("lock", "m", "late")
                await waitFor(async () => (await holder.do("query", "m")).pending.length === 1, { what: "a waiter" })
                const file = join(folder, String(waiter.number))
                holder.order("releaseAndTell", "m", file)
                await primary.do("blockAndSteal", "other", "thief", file)
                await assert.rejects(waiting.then(() => waiter.do("unlock", "late")), LOST)
                await primary.do("unlock", "thief")
                await free(primary)
            }
        })
    })

test("a reader sees the theft of its hold before it hears of it", { skip: process.platform !== "linux" && "no table is shared here" }, async (t) => {
    const primary = await startPrimary(t)
    const readers = [ await primary.fork(), await primary.thread("t") ], thief = await primary.fork()
    const folder = mkdtempSync(join(tmpdir(), "mpm-"))
    t.after(() => rmSync(folder, { recursive: true }))
    for (const each of [ ...readers, thief ])
        await each.do("open", "m", "mpm:lock")
    for (const [ isStolen, reader ] of readers.flatMap((each) => [ [ false, each ], [ true, each ] ])) {
        const file = join(folder, `${reader.number} ${isStolen}`)
        await reader.do("lock", "m", "own", { shared: true })
        const looked = reader.order("blockAndLook", "own", file)
        if (isStolen) {
            await thief.do("lock", "m", "thief", { steal: true })
            await thief.do("unlock", "thief")
        }
        writeFileSync(file, "")
        assert.equal(await looked, !isStolen)
        await (isStolen ? assert.rejects(reader.do("unlock", "own"), LOST) : reader.do("unlock", "own"))
    }
})

/** A lock of somebody else whose calls come between two steps of this thread: copies of these modules are another thread to the lock table. */
function somebodyElse (place, id) {
    const require = createRequire(import.meta.url)
    const files = [ "../../lib/addon/port.js", "../../lib/models/machine/machine.js" ].map((file) => require.resolve(file))
    const own = files.map((file) => require(file) && require.cache[file])
    files.forEach((file) => delete require.cache[file])
    const { MachineLock } = require(files[1])
    files.forEach((file, at) => { require.cache[file] = own[at] })
    const lock = new MachineLock(place, id)
    lock.openNow()
    return lock
}

test("a hold that is stolen before it is in the books, while an older theft is heard, is lost",
    { skip: process.platform !== "linux" && "no table is shared here" }, async (t) => {
        const native = createRequire(import.meta.url)("../../lib/addon/native.js")
        const mutex = new Mutex("mpm:stolen-twice")
        await mutex.open()
        const thief = somebodyElse(native.machinePrivate(), mutex.id)
        const { machineRequest } = native
        t.after(() => { native.machineRequest = machineRequest })
        for (const call of [ "lock", "tryLock" ]) {
            await mutex.acquire()
            thief.finish(thief.steal())
            let theft
            native.machineRequest = (...request) => {
                const ticket = machineRequest(...request)
                theft = thief.steal()
                return ticket
            }
            await assert.rejects(mutex[call](), LOST)
            native.machineRequest = machineRequest
            assert.equal(mutex.isHeld(), false)
            await assert.rejects(mutex.release(), LOST)
            thief.finish(theft)
        }
        thief.closeNow()
        await mutex.close()
    })
