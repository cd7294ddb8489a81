/**
 * @param {import("ipc-mutex").LockManager} locks
 * @param {Record<"has" | "add", (version: string) => Promise<unknown>>} journal
 * @param {string} version
 * @param {(signal: AbortSignal) => Promise<unknown>} task
 */
export function oncePerRelease (locks, journal, version, task) {
    return locks.withLock("release", { timeout: 5 * 60_000 }, async ({ signal }) => {
        if (await journal.has(version))
            return
        await task(signal)
        signal.throwIfAborted()
        await journal.add(version)
    })
}
