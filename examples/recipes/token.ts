import type { LockManager } from "ipc-mutex"
import { setTimeout as sleep } from "node:timers/promises"

const MARGIN = 30_000, MAX_WAIT = 20_000, BRIEF_WAIT = 500

/** The times are in milliseconds, like Date.now(). */
export interface Token { accessToken: string, expiresAt: number, refreshAt?: number }
export interface SavedToken<T> { read (): Promise<T>, write (token: T, old: T): Promise<unknown> }

export function tokenGetter<T extends Token> (locks: LockManager, name: string, saved: SavedToken<T>, refresh: (old: T) => Promise<T>) {
    const log = (error: unknown) => console.error(`${name}: ${error}`)

    async function load (refused: string | null) {
        const isValid = (token: T) => token.accessToken !== refused && Date.now() < token.expiresAt
        const isFresh = (token: T) => isValid(token) && Date.now() < (token.refreshAt ?? token.expiresAt - MARGIN)
        const token = await saved.read()
        if (isFresh(token))
            return token
        // A token that is good for a while need not wait long for the lock. A refresh is awaited, because the process may end after this call.
        const canServe = isValid(token) && token.expiresAt - Date.now() > 2 * BRIEF_WAIT
        const refreshing = locks.withLock(name, { timeout: canServe ? BRIEF_WAIT : MAX_WAIT }, async (lock) => {
            const old = await saved.read() // another instance may have refreshed it
            if (isFresh(old))
                return old
            lock.signal.throwIfAborted()
            const next = await refresh(old), asReturned = { ...next }
            next.refreshAt = next.expiresAt - Math.min(MARGIN, Math.round((next.expiresAt - Date.now()) / 2))
            const write = async (token: T) => saved.write(token, old)
            // A table without the column refreshAt may refuse that field.
            const save = () => "refreshAt" in old ? write(next) : write(next).catch(() => write(asReturned))
            while (!await save().then(() => true, log))
                await sleep(1000) // retry even if the lock is lost: the old refresh token no longer works
            return next
        })
        const timeout = sleep(MAX_WAIT, null, { ref: false }).then(() => { throw new Error("timed out waiting for a new token") })
        return Promise.race([ refreshing, timeout ]).catch(async (error) => {
            if (!canServe || error?.code !== "ERR_TIMEOUT")
                log(error)
            const latest = await saved.read().catch(() => token)
            return isValid(latest) ? latest : Promise.reject(error)
        })
    }

    const loading = new Map<string | null, Promise<T>>()
    return (refused?: T) => {
        const key = refused?.accessToken ?? null, result = loading.get(key) ?? load(key).finally(() => loading.delete(key))
        loading.set(key, result)
        return result
    }
}
