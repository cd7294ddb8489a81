// A term of lead() in the shape of a lock, so that the torture holds and judges it as any other hold.

/** Resolves to a term that lasts until its `release()`. */
export function term (locks, id, { timeout, signal }) {
    const stop = new AbortController(), cancel = () => stop.abort()
    const timer = timeout === undefined ? undefined : setTimeout(cancel, timeout)
    signal?.addEventListener("abort", cancel)
    // Unlike the signal of a term, the event also tells of a loss that only the release brings to light.
    const losses = new Map(), onLost = (error, { token }) => losses.set(token, AbortSignal.abort(error))
    locks.on("lost", onLost)
    return new Promise((resolve, reject) => {
        const leading = locks.lead(id, { signal: stop.signal, onError () {} }, (held) => new Promise((end) => {
            held.signal.addEventListener("abort", () => end(cancel()))
            stopWaiting()
            resolve({
                id,
                isTerm: true,
                token: held.token,
                get signal () {
                    return held.signal.aborted && losses.get(held.token) || held.signal
                },
                release () {
                    cancel()
                    return leading
                }
            })
        }))
        leading.then(() => resolve(null), reject).then(() => {
            stopWaiting()
            locks.off("lost", onLost)
        })
    })

    function stopWaiting () {
        clearTimeout(timer)
        signal?.removeEventListener("abort", cancel)
    }
}
