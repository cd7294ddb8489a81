/**
 * @template {{ expiresAt: number }} T with a time in milliseconds
 * @param {import("ipc-mutex").LockManager} locks
 * @param {string} name
 * @param {{ read (): Promise<T>, write (token: T): Promise<unknown> }} saved
 * @param {(old: T) => Promise<T>} refresh
 */
export function tokenGetter (locks, name, saved, refresh) {
    /** @param {T} token */
    const isFresh = (token) => token.expiresAt > Date.now() + 60_000

    async function load () {
        const token = await saved.read()
        return isFresh(token) ? token : locks.withLock(name, { timeout: 20_000 }, async (lock) => {
            const latest = await saved.read() // another copy may have refreshed it
            if (isFresh(latest))
                return latest
            lock.signal.throwIfAborted()
            const next = await refresh(latest)
            await saved.write(next) // also after a loss, because the old token is spent
            return next
        })
    }

    /** @type {Promise<T> | undefined} */
    let loading
    return () => loading ??= load().finally(() => { loading = undefined })
}
