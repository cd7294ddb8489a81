const POLL_INTERVAL = 500, MAX_WAIT = 20_000 // milliseconds

/**
 * As `withLock()`, but tells `fn` when another call of this function waits for the name.
 * @template T
 * @param {import("ipc-mutex").LockManager} locks
 * @param {string} name
 * @param {(lock: import("ipc-mutex").Lock, wanted: AbortSignal) => Promise<T>} fn keeps the lock until it ends
 */
export async function withYieldingLock (locks, name, fn) {
    const waiting = await locks.lock(`wanted:${name}`, { shared: true, timeout: MAX_WAIT })
    try {
        return await locks.withLock(name, { timeout: MAX_WAIT }, async (lock) => {
            await waiting.release() // or this call would yield to itself
            const wanted = new AbortController()
            const poll = () => locks.isLocked(`wanted:${name}`).then((isWanted) => isWanted && wanted.abort(), console.error)
            const timer = setInterval(poll, POLL_INTERVAL)
            try {
                return await fn(lock, wanted.signal)
            }
            finally {
                clearInterval(timer)
            }
        })
    }
    finally {
        await waiting.release()
    }
}
