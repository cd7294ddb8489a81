// Callers that run an async function under a lock on a server, again and again.
import { now } from "../harness/clock.mjs"
import { prove } from "../harness/exclusion.mjs"
import { counting } from "../harness/profile.mjs"

/** Shared out among the callers, so that no caller waits for another's name. */
const NAMES = 128
/** Before so many calls, the compiler is still busy with the peers' code. */
const WARM_UP = 5000
const nothing = async () => {}

/** @returns functions per second, of all callers together */
export async function calls ({ client, callers, milliseconds, warmUp = WARM_UP, profile }) {
    const run = async (span) => {
        const begun = now(), deadline = begun + span * 1e6
        let count = 0
        await Promise.all(Array.from({ length: callers }, async (_, caller) => {
            const names = Array.from({ length: Math.ceil(NAMES / callers) }, (_, at) => `order:${at * callers + caller}`)
            let done = 0
            while (now() < deadline)
                await client.under(names[done++ % names.length], nothing)
            count += done
        }))
        return { count, perSecond: count / (now() - begun) * 1e9 }
    }
    await prove(client, 5)
    let warmed = 0
    while (warmed < warmUp)
        warmed += (await run(300)).count
    const counted = counting(profile)
    const { count, perSecond } = await run(milliseconds)
    return { perSecond, usage: counted(count) }
}
