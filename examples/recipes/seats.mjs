/**
 * @param {import("ipc-mutex").LockManager} locks
 * @param {string[]} names
 * @param {number} ms
 * @param {string} owner
 */
export function reserveAll (locks, names, ms, owner) {
    return locks.withLock(names, { timeout: 20_000 }, async (lock) => {
        const before = await Promise.all(names.map((name) => locks.reservation(name)))
        if (before.some((each) => each !== null && each.owner !== owner))
            return false
        lock.signal.throwIfAborted()
        const after = await Promise.all(names.map((name) => locks.tryReserve(name, ms, { owner })))
        if (!after.includes(null))
            return true
        const added = after.filter((each, index) => each?.token !== before[index]?.token)
        await Promise.all(added.map((each) => each?.release()))
        return false
    })
}
