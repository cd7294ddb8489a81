/**
 * @param {import("ipc-mutex").LockManager} locks
 * @param {{ has (id: string): Promise<boolean>, add (id: string): Promise<unknown> }} handled
 * @param {string} id
 * @param {(lock: import("ipc-mutex").Lock) => Promise<unknown>} handle
 */
export function oncePerEvent (locks, handled, id, handle) {
    return locks.withLock(`event:${id}`, { timeout: 20_000 }, async (lock) => {
        if (await handled.has(id))
            return
        lock.signal.throwIfAborted()
        await handle(lock)
        await handled.add(id)
    })
}
