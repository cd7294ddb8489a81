// Calls that take no lock, beside `count` other calls of their manager. `under(name, fn)` makes one such call, and then calls `fn`.
// `build` is the folder of the ipc-mutex to measure.
import assert from "node:assert/strict"
import { once } from "node:events"
import { createRequire } from "node:module"
import { join } from "node:path"

const require = createRequire(import.meta.url)

/** The contenders of a row share their server, so each has its own prefix. */
const managerOf = ({ build, url }) => new (require(join(build, "index.js")).LockManager)(url, { prefix: `${process.pid}:` })

/** Resolves when this manager leads `name`. The term lasts until `close()`. */
const lead = (locks, name) => new Promise((resolve, reject) => {
    locks.lead(name, ({ signal }) => {
        resolve()
        return once(signal, "abort")
    }).catch(reject)
})

/** @param {(locks: object, name: string) => Promise<unknown>} ask */
const besideWaiters = (ask) => async (target) => {
    const locks = managerOf(target)
    await lead(locks, "busy")
    for (let waiter = 0; waiter < target.count; waiter++)
        locks.withLock("busy", () => {}).catch(() => {})
    return {
        excludes: false,
        async under (_, fn) {
            assert.ok(await ask(locks, "busy"))
            await fn()
        },
        close: () => locks.close()
    }
}

export const isLocked = besideWaiters((locks, name) => locks.isLocked(name))
export const leader = besideWaiters((locks, name) => locks.leader(name))

export const isLockedAlone = (target) => isLocked({ ...target, count: 0 })
export const leaderAlone = (target) => leader({ ...target, count: 0 })

/** Asks for each name in turn. */
const holding = (take) => async (target) => {
    const locks = managerOf(target), names = Array.from({ length: target.count }, (_, at) => `tenant:${at}`)
    await Promise.all(names.map((name) => take(locks, name)))
    let last = 0
    return {
        excludes: false,
        under (_, fn) {
            assert.ok(locks.isHeld(names[++last % names.length]))
            return fn()
        },
        close: () => locks.close()
    }
}

export const isHeld = holding(lead)
export const isHeldOfLock = (target) => holding((locks, name) => locks.lock(name))({ ...target, count: 1 })
