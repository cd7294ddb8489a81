// The option `coalesce`, which only a manager's withLock() for one name takes.
import { LockManager, Mutex } from "ipc-mutex"
import type { NamedWithLockOptions } from "ipc-mutex"

const locks = new LockManager("redis://localhost"), options: NamedWithLockOptions = { coalesce: true, timeout: 1000 }

export const value: number = await locks.withLock("a", options, async ({ token }) => Number(token))
export const unfenced: string = await locks.withLock("a", { coalesce: true, token: false }, () => "text")
// @ts-expect-error several names
await locks.withLock([ "a", "b" ], { coalesce: true }, () => {})
// @ts-expect-error a handle has no result to share
await locks.lock("a", { coalesce: true })
// @ts-expect-error a semaphore
await locks.semaphore("a", { permits: 2 }).withLock({ coalesce: true }, () => {})
// @ts-expect-error a mutex
await new Mutex("spm:a").withLock({ coalesce: true }, () => {})
