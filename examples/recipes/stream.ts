import type { Lock, LockManager, TryLockOptions } from "ipc-mutex"

export interface StreamOptions extends TryLockOptions {
    /** How many milliseconds to wait for the lock. */
    timeout?: number
    /** Answers 409 instead of waiting. */
    ifAvailable?: boolean
}

/** `signal` aborts when the client leaves. */
export async function streamWithLock (
    locks: LockManager, name: string, signal: AbortSignal, events: (lock: Lock) => AsyncIterable<unknown>,
    { timeout = 20_000, ifAvailable = false, ...options }: StreamOptions = {}
) {
    let lock: Lock | null
    try {
        const waiting = AbortSignal.any([ signal, locks.stopping ])
        waiting.throwIfAborted()
        lock = await (ifAvailable ? locks.tryLock(name, options) : locks.lock(name, { ...options, timeout, signal: waiting }))
    }
    catch (error) {
        if (error !== locks.stopping.reason)
            throw error
        return new Response("stopping", { status: 503, headers: { "retry-after": "1" } })
    }
    if (lock === null)
        return new Response("busy", { status: 409 })
    const body = new ReadableStream({
        async start (stream) {
            try {
                for await (const event of events(lock)) {
                    signal.throwIfAborted()
                    lock.signal.throwIfAborted()
                    stream.enqueue(Buffer.from(`data: ${JSON.stringify(event)}\n\n`))
                }
            }
            finally {
                await lock.release()
            }
            stream.close()
        }
    })
    return new Response(body, { headers: { "content-type": "text/event-stream" } })
}
