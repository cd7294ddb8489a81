// What a law acts on: a manager that calls in one way, and the manager of another process. The store is the test server or a real one.
import assert from "node:assert/strict"
import { LockManager } from "ipc-mutex"
import { createServer } from "ipc-mutex/testing"
import { aborted, fresh } from "../../support/manager/world.mjs"
import { waitFor } from "../../support/waiting.mjs"

const { setImmediate } = globalThis
export const turn = () => new Promise((resolve) => setImmediate(resolve))

const PERMITS = { permits: 2 }

/** Shows a call's outcome as `value` or `error`. */
export function watch (call) {
    const seen = { isSettled: false }
    call.then((value) => Object.assign(seen, { isSettled: true, value }), (error) => Object.assign(seen, { isSettled: true, error }))
    return seen
}

/** The parts of a scene that are the same on each store. `until(condition)` lets time pass until the condition holds. */
async function sceneOf (way, locks, other, until) {
    // A set takes its names in their order.
    const id = fresh(), firstName = `${id}-a`, name = `${id}-b`, names = way.target === "names" ? [ firstName, name ] : name
    const isSemaphore = way.target === "semaphore"
    const entries = async (list) => (await other.query())[list].filter((entry) => entry.name === firstName || entry.name === name)
    if (!way.isEarly)
        await locks.open()
    return {
        locks, other, name, firstName, names, until, entries,
        /** Calls in the scene's way. `more` adds options, or replaces the values of the way's own. */
        call (more, fn) {
            const given = { ...way.options, ...more }, args = Object.keys(given).length === 0 ? [ fn ] : [ given, fn ]
            return isSemaphore ? locks.semaphore(name, PERMITS).withLock(...args) : locks.withLock(names, ...args)
        },
        /** Lets the other process take the lock, or all permits. */
        hold: (options) => isSemaphore ? other.semaphore(name, PERMITS).lock({ weight: 2, ...options }) : other.lock(name, options),
        isHeld: async () => (await entries("held")).some((entry) => entry.name === name),
        /** Resolves when the store has so many holders of the scene's names, and no waiter. */
        left: (holders = 0) => until(async () => (await entries("held")).length === holders && (await entries("pending")).length === 0),
        queued: () => until(async () => (await entries("pending")).some((entry) => entry.name === name)),
        /** Resolves to what `watch()` shows, once the call has settled. */
        async outcome (call) {
            const seen = watch(call)
            await until(() => seen.isSettled)
            return seen
        }
    }
}

/** The test server. Its scenes also have `server`, and `advance(ms)` for the fake clock. */
export const FAKE = {
    hasFakeClock: true,
    async setUp (t, way, ofManager) {
        t.mock.timers.enable({ apis: [ "setTimeout", "Date" ] })
        const server = createServer({ fakeTimers: true }), other = new LockManager(server.url)
        const locks = new way.Manager(server.url, { ...way.ofManager, ...ofManager })
        t.after(() => Promise.all([ locks, other ].map((each) => each.close({ drain: 0 }))).then(() => server.close()))
        const advance = (ms) => turn().then(() => t.mock.timers.tick(ms)).then(turn)
        async function until (condition) {
            await turn()
            for (let waited = 0; !await condition(); waited += 100) {
                assert.ok(waited < 20_000, `waited in vain for ${condition}`)
                await advance(100)
            }
        }
        const scene = await sceneOf(way, locks, other, until)
        return { ...scene, server, advance, lose: () => server.lose(scene.name) }
    }
}

/**
 * A real store. Time passes by itself there, so a law may wait for a state, but cannot say when it comes.
 * @param {string} url
 * @param {Function} after of the file, whose scenes share the other process's manager
 */
export function storeAt (url, after) {
    const other = new LockManager(url, { interruptInterval: 20 })
    after(() => other.close({ drain: 0 }))
    return {
        hasFakeClock: false,
        async setUp (t, way, ofManager) {
            const locks = new way.Manager(url, { interruptInterval: 20, ...way.ofManager, ...ofManager })
            t.after(() => locks.close({ drain: 0 }))
            const scene = await sceneOf(way, locks, other, (condition) => waitFor(condition, { timeout: 60_000, every: 5, what: String(condition) }))
            // Unlike a theft, the end of a limit works for permits too, and the holder need not wait for a renewal to learn of it.
            // extend() rejects if that end comes before the store's answer.
            return { ...scene, lose: (lock) => lock.extend(1).then(() => aborted(lock.signal), (error) => assert.equal(error.code, "ERR_LOCK_LOST")) }
        }
    }
}
