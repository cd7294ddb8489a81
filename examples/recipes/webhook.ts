import type { LockManager, LockSet } from "ipc-mutex"

export interface EventLock extends LockSet { name?: string, token?: bigint | undefined }
export interface HandledEvents { has (id: string): Promise<boolean>, add (id: string): Promise<unknown> }

/** `records` has a lock name for each record that the event changes. */
export function oncePerEvent (locks: LockManager, handled: HandledEvents, id: string, handle: (lock: EventLock) => Promise<unknown>, records: string[] = []) {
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
