/**
 * @param {import("ipc-mutex").LockManager} locks
 * @param {string} name
 * @param {AbortSignal} signal aborts when the client leaves
 * @param {(lock: import("ipc-mutex").Lock) => AsyncIterable<unknown>} events
 */
export async function streamWithLock (locks, name, signal, events) {
    const lock = await locks.lock(name, { timeout: 20_000, signal })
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
