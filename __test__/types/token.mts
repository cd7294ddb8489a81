// The option `token`, and programs that do not know it.
import { LockManager, Mutex } from "ipc-mutex"
import type { Lock, LockOptions, LockSet, Semaphore, TokenOption, TryOptions, Unfenced, WithLockOptions } from "ipc-mutex"

const mutex = new Mutex("spm:a"), locks = new LockManager("spm:"), uploads = locks.semaphore("a", { permits: 2 })
const widened = { timeout: 1, token: false }

await using unfenced: Unfenced = await mutex.lock({ token: false })
await uploads.withLock({ token: false, weight: 2 }, ({ signal }) => signal === unfenced.signal)
await locks.withLock([ "a" ], { token: false }, ({ names }) => names)
await locks.withLock("a", { token: true }, ({ token }) => token satisfies bigint)
// @ts-expect-error: there is no token
void (await mutex.lock(widened)).token
// @ts-expect-error: there is no token
void (await uploads.tryLock({ token: false }))?.token
// @ts-expect-error: there is no token
await locks.withLock("a", { token: false }, (lock) => lock.token)
// @ts-expect-error: there are no tokens
void (await locks.lock([ "a" ], { token: false })).tokens
export const passedOn = (token?: boolean): Promise<Unfenced> => mutex.lock({ token })
export const declared: LockOptions & TokenOption = { timeout: 1, token: false }
// @ts-expect-error: acquire() never has one
await mutex.acquire({ token: false })

type Work<T> = (lock: Lock) => T | PromiseLike<T>

export class Logged extends Mutex {
    override lock (options?: LockOptions): Promise<Lock> {
        return super.lock(options)
    }

    override tryLock (options?: TryOptions): Promise<Lock | null> {
        return super.tryLock(options)
    }

    override withLock<T> (fn: Work<T>): Promise<T>
    override withLock<T> (options: WithLockOptions | undefined, fn: Work<T>): Promise<T>
    override withLock<T> (first: WithLockOptions | Work<T> | undefined, fn?: Work<T>): Promise<T> {
        return typeof first === "function" ? super.withLock(first) : super.withLock(first, fn!)
    }
}

export declare class Prefixed extends LockManager {
    lock (name: string, options?: LockOptions): Promise<Lock>
    lock (names: readonly string[], options?: LockOptions): Promise<LockSet>
    lock (names: string | readonly string[], options?: LockOptions): Promise<Lock | LockSet>
}

export const wrapped: Pick<Semaphore, "lock"> = { lock: (options) => uploads.lock(options) }
export const untyped: Lock = await mutex.lock(JSON.parse("{}"))
export const inferred = (lock: Awaited<ReturnType<Mutex["lock"]>>): bigint => lock.token
export const bound: Lock = await mutex.lock.bind(mutex)()
await mutex.withLock(JSON.parse("{}"), ({ token }) => token)
