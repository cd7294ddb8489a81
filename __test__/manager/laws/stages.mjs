// The places in which a call can wait. Each function makes the call by `begin()`, and lets it wait in its place for FIRST_STAGE milliseconds.
// Afterwards the call waits in the queue of `scene.name`, which another process holds.
import assert from "node:assert/strict"

export const FIRST_STAGE = 600

export async function inQueue ({ hold, advance }, begin) {
    await hold()
    begin()
    await advance(FIRST_STAGE)
}

export async function behindFirstName ({ other, firstName, hold, advance }, begin) {
    const [ first ] = await Promise.all([ other.lock(firstName), hold() ])
    begin()
    await advance(FIRST_STAGE)
    await first.release()
}

/** The call joins another, which gives up. */
export async function behindRunner ({ locks, name, hold, advance }, begin) {
    await hold()
    const runner = assert.rejects(locks.withLock(name, { coalesce: true, timeout: FIRST_STAGE }, assert.fail), { code: "ERR_TIMEOUT" })
    begin()
    await advance(FIRST_STAGE)
    await runner
}

/** The call is nested, and waits for a sibling. Meanwhile the outer function releases its lock. */
export function behindSibling ({ locks, names, hold, advance }, begin) {
    const { promise, resolve, reject } = Promise.withResolvers()
    locks.withLock(names, async (outer) => {
        const sibling = Promise.withResolvers(), rival = hold()
        locks.withLock(names, () => sibling.promise).catch(reject)
        begin()
        await advance(FIRST_STAGE)
        await outer.release()
        await rival
        resolve(sibling.resolve())
    }).catch(reject)
    return promise
}
