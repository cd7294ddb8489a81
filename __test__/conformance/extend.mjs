// `extend()`, the limit of a job, and limits while the event loop is blocked.
import { test } from "node:test"
import assert from "node:assert/strict"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { startChild } from "../support/children.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { waitFor } from "../support/waiting.mjs"
import { freshId, main, managerOf } from "../support/world.mjs"

const EXPIRED = { code: "ERR_LOCK_LOST", message: /maxHold/ }, LONG = 600_000

/** Takes a lock, several names and an extended lock, and blocks its event loop until a file exists. */
const STUCK = `
    import { existsSync } from "node:fs"
    import { createRequire } from "node:module"
    const [ main, url, file, ...names ] = process.argv.slice(2), { LockManager } = createRequire(main)(main)
    const locks = new LockManager(url), ignore = () => {}
    const extended = await locks.lock(names[0])
    await locks.lock(names[1], { maxHold: 1500 }).catch(ignore)
    await locks.lock(names.slice(2), { maxHold: 1500 }).catch(ignore)
    extended.extend(300).catch(ignore)
    process.send("held")
    while (!existsSync(file))
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
    process.send({ name: "reason", message: extended.signal.reason.message })
    await locks.close()
    process.disconnect()`

/** @param {import("../support/world.mjs").World} world */
export function extend (world) {
    const kinds = {
        "a lock": (locks, name) => (options) => locks.lock(name, options),
        "several names": (locks, name) => (options) => locks.lock([ name, `${name}-2` ], options)
    }
    if (world.semaphores !== false)
        kinds.permits = (locks, name) => (options) => locks.semaphore(name, { permits: 1 }).lock(options)

    for (const [ kind, taker ] of Object.entries(kinds)) {
        test(`extend() of ${kind} replaces the limit, and rejects once the hold is lost`, async (t) => {
            const name = freshId(), [ take, succeed ] = [ taker(managerOf(t, world), name), taker(managerOf(t, world), name) ]
            for (const length of [ LONG, Infinity ]) {
                let maxHold = 150
                // A slow machine may reach the first limit before the extension.
                const lock = await waitFor(() => take({ maxHold: maxHold *= 2 }).then((held) => held.extend(length).then(() => held))
                    .catch((error) => assert.equal(error.code, "ERR_LOCK_LOST")), { timeout: 120_000 })
                await assert.rejects(succeed({ timeout: maxHold + 100 }), { code: "ERR_TIMEOUT" })
                assert.equal(lock.signal.aborted, false)
                await lock.extend(1).catch((error) => assert.match(error.message, /maxHold/))
                await (await succeed()).release()
                await assert.rejects(lock.extend(LONG), EXPIRED)
                await assert.rejects(lock.release(), EXPIRED)
            }
        })

        test(`overlapping calls of extend() of ${kind} all resolve`, async (t) => {
            const lock = await taker(managerOf(t, world), freshId())({ maxHold: LONG })
            await Promise.all([ LONG, LONG / 10, Infinity, LONG / 8 ].map(async (length) => {
                for (let step = 0; step < 5; step++)
                    await lock.extend(length)
            }))
            await lock.release()
        })

        test(`extend() of ${kind} checks its argument, and rejects after release() and close()`, async (t) => {
            const locks = managerOf(t, world), take = taker(locks, freshId()), lock = await take()
            for (const bad of [ undefined, "5", { maxHold: 5 } ])
                await assert.rejects(lock.extend(bad), { code: "ERR_INVALID_ARG_TYPE" })
            for (const bad of [ 0, -1, NaN, 2 ** 31 ])
                await assert.rejects(lock.extend(bad), { code: "ERR_OUT_OF_RANGE" })
            await Promise.all([ lock.extend(LONG), lock.release() ])
            await assert.rejects(lock.extend(LONG), { code: "ERR_NOT_ACQUIRED" })
            const last = await take()
            await locks.close()
            await assert.rejects(last.extend(LONG), { code: "ERR_CLOSED" })
        })
    }

    test("extend() limits the lock of withLock()", async (t) => {
        const locks = managerOf(t, world), name = freshId()
        await assert.rejects(locks.withLock(name, (lock) => lock.extend(1).then(() => locks.withLock(name, () => {}))), EXPIRED)
        await assert.rejects((await locks.withLock(name, (lock) => lock)).extend(1), { code: "ERR_NOT_ACQUIRED" })
    })

    if (world.model === "rpm" && world.processes)
        test("limits end the holds of a blocked event loop", async (t) => {
            const names = Array.from({ length: 4 }, () => freshId()), locks = managerOf(t, world), file = join(lockFolder(t), "go")
            const url = world.url("", world.name === "pgbouncer" ? { max_connections: 8 } : {})
            const stuck = await startChild(t, new URL(`data:text/javascript,${encodeURIComponent(STUCK)}`), [ main, url, file, ...names ])
            await stuck.message("held")
            for (const name of names)
                assert.equal(await locks.withLock(name, () => "free"), "free")
            writeFileSync(file, "")
            assert.match((await stuck.message("reason")).message, /maxHold/)
            await stuck.success()
        })
}
