/**
 * @param {import("ipc-mutex").LockManager} locks
 * @param {{ has (id: string): Promise<boolean>, add (id: string): Promise<unknown> }} handled
 * @param {string} id
 * @param {(lock: import("ipc-mutex").LockSet & { name?: string, token?: bigint | undefined }) => Promise<unknown>} handle
 * @param {string[]} records a lock name for each record that the event changes
 */
export function oncePerEvent (locks, handled, id, handle, records = []) {
    const name = `event:${id}`
    return locks.withLock([ name, ...records ], { timeout: 20_000 }, async (lock) => {
        if (await handled.has(id))
            return
        lock.signal.throwIfAborted()
        await handle(Object.assign(lock, { name, token: lock.tokens.get(name) }))
        if (!await handled.has(id)) // handle() may have stored the id in its transaction
            await handled.add(id)
    })
}
