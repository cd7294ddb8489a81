// A leader, and standbys that the server cannot tell from separate processes.
import { once } from "node:events"
import { waitFor } from "../../__test__/support/waiting.mjs"
import { sleep } from "../harness/clock.mjs"

let standbys = 0
/** Whatever shows that a standby did more than wait. */
const disturbances = []

/** Resolves when the term has begun. The term lasts until the manager closes. */
export function lead ({ client, name }) {
    return new Promise((resolve, reject) => {
        client.locks.lead(name, { onError: reject }, ({ signal }) => {
            resolve()
            return once(signal, "abort")
        }).catch(reject)
    })
}

/**
 * Adds standbys, `pause` milliseconds apart, until there are `count`. They stay until the process ends. With `holds`, each also holds a lock of its own.
 * Managers share connections and queues only if their URLs agree. So each gets another `connect_timeout`, which does not pace a standby.
 */
export async function addStandbys ({ client, target, name, count, pause, holds }) {
    const note = (error) => { disturbances.push(error) }
    for (; standbys < count; standbys++) {
        const url = new URL(target.url)
        url.searchParams.set("connect_timeout", String((10_000 + standbys) / 1000))
        const locks = new client.locks.constructor(url)
        if (holds) {
            const { signal } = await locks.lock(`${name}-own-${standbys}`)
            signal.addEventListener("abort", () => note(signal.reason))
        }
        locks.lead(name, { onError: note }, () => note(new Error("a standby became the leader"))).catch(note)
        await sleep(pause)
    }
}

/** Resolves when the server shows `count` waiters, and so proves that no two standbys share a queue. */
export async function awaitStandbys ({ client, target, name, count }) {
    const areQueued = async () => (await client.locks.query()).pending.filter((waiter) => waiter.name === name).length === count
    await waitFor(areQueued, { timeout: 60_000, every: 100, what: `${count} waiters at ${new URL(target.url).protocol}` })
}

/** Throws if a standby has met an error, lost its lock, or led. */
export function checkStandbys () {
    if (disturbances.length > 0)
        throw disturbances[0]
}
