// What may stay on a server after all living clients of a torture have left.

/** The trace of a lock's record in a table or on Kubernetes. */
const RECORD = /^(?:record lock\/|lock |Lease )\S*: (?<body>.*)$/s
/** On Consul, who was killed leaves an unlocked leader key until the lock is used again (crates/consul/src/mutex/release.rs). */
const LASTING_KEY = /token|period$|\/leader$/
/** On Consul and etcd, a reservation that has ended stays until a sweep. */
const RESERVATION = /\/%reserved\/|-reservation$/

/**
 * The entries of a killed client stay until the lock is used again, or until a living process sweeps. Those of any other client must be gone.
 * @param {string} trace a line of a server's `leftovers()`
 * @param {Set<number>} dead the process ids of the killed clients
 */
export function mayStay (trace, dead) {
    const body = RECORD.exec(trace)?.groups.body
    if (body === undefined)
        return LASTING_KEY.test(trace) || RESERVATION.test(trace)
    const { held, queue, robbed = [] } = JSON.parse(body), entries = [ ...held, ...queue, ...robbed ]
    return entries.length > 0 && entries.every(({ pid }) => dead.has(pid))
}
