/**
 * @param {import("ipc-mutex").LockManager} locks
 * @param {string} name
 * @param {AbortSignal} signal aborts when the client leaves
 * @param {(lock: import("ipc-mutex").Lock) => AsyncIterable<unknown>} events
 * @param {import("ipc-mutex").TryLockOptions & { timeout?: number, ifAvailable?: boolean }} options `ifAvailable` answers 409 instead of waiting
 */
export async function streamWithLock (locks, name, signal, events, { timeout = 20_000, ifAvailable = false, ...options } = {}) {
    let lock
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
