// Every option that accepts `undefined` says so. That matters to programs with `exactOptionalPropertyTypes`.
import { LockManager, Mutex } from "ipc-mutex"
import type * as main from "ipc-mutex"
import type * as nestjs from "ipc-mutex/nestjs"
import type * as lockfile from "ipc-mutex/proper-lockfile"
import type * as prometheus from "ipc-mutex/prometheus"
import type * as shutdown from "ipc-mutex/shutdown"
import type * as testing from "ipc-mutex/testing"

/** The optional properties of `T` that refuse an explicit `undefined`. */
type Refusing<T> = T extends unknown
    ? { [Key in keyof T]-?: object extends Pick<T, Key> ? Record<Key, undefined> extends Pick<T, Key> ? never : Key : never }[keyof T]
    : never

type Options =
    | main.MutexOptions | main.FromClientOptions | main.Credentials | main.WithLockOptions | main.PermitOptions | main.RequestOptions
    | main.ReserveOptions | main.OnceOptions | main.LeadOptions | main.CloseOptions | main.ShutdownOptions
    | nestjs.LocksModuleOptions | nestjs.LocksModuleAsyncOptions | nestjs.OnceMethodOptions
    | testing.TestServerOptions | testing.HeldPermits | prometheus.MeasureOptions | shutdown.OnShutdownOptions
    | Omit<lockfile.LockOptions, "realpath" | "stale" | "onCompromised"> | Omit<lockfile.RetryOptions, "retries" | "factor" | "minTimeout" | "maxTimeout">

export const none = (refusing: Refusing<Options>): never => refusing

export async function passOn (timeout?: number, signal?: AbortSignal, label?: string, flag?: boolean) {
    const mutex = new Mutex("spm:a", { label }), locks = new LockManager("spm:", { label, credentials: () => ({ password: label }) })
    await mutex.acquire({ timeout, signal, shared: flag })
    await locks.lead("a", { signal }, () => {})
    await locks.request("a", { ifAvailable: undefined, signal }, (lock) => lock.name)
    // @ts-expect-error: the lock may be null
    await locks.request("a", { ifAvailable: flag }, (lock) => lock.name)
    const tokens: bigint[] = [
        (await mutex.lock({ timeout, signal, steal: flag })).token,
        await locks.withLock("a", { timeout, signal, rejectOnLoss: flag }, (lock) => lock.token),
        await locks.semaphore("a", { permits: 2 }).withLock({ timeout, signal, weight: undefined }, (lock) => lock.token)
    ]
    await Promise.all([ mutex.close({ drain: timeout }), locks.shutdown({ timeout }) ])
    return tokens
}

/** Results still leave out what they do not know. */
export const holder = (info: Required<main.LockInfo>): [ string, number ] => [ info.label, info.pid ]
