/**
 * @param {import("ipc-mutex").LockManager} locks
 * @param {Record<"has" | "add", (version: string) => Promise<unknown>>} journal
 * @param {string} version
 * @param {(lock: import("ipc-mutex").Lock) => Promise<unknown>} task
 */
export function oncePerRelease (locks, journal, version, task) {
    return locks.withLock("release", { timeout: 5 * 60_000 }, async (lock) => {
        if (await journal.has(version))
            return
        lock.signal.throwIfAborted()
        await task(lock)
        lock.signal.throwIfAborted()
        await journal.add(version)
    })
}
