// Callers that run an async function under a lock, again and again.
import { now } from "../harness/clock.mjs"
import { counting } from "../harness/profile.mjs"
import { spent } from "./local.mjs"
import { prove } from "./names.mjs"

/** Shared out among the callers, so that no caller waits for another's name. */
const NAMES = 128
/** Before so many calls, the compiler is still busy with the peers' code. */
const WARM_UP = 5000
const nothing = async () => {}

/**
 * Without a server, the time is processor time, as in local.mjs.
 * @returns functions per second, of all callers together
 */
export async function calls ({ client, callers, isRemote, milliseconds, warmUp = WARM_UP, profile }) {
    const time = isRemote ? now : spent
    // Reading the clock costs a tenth of a call without a server.
    const batch = isRemote ? 1 : 100
    const run = async (span) => {
        const begun = time(), deadline = now() + span * 1e6
        let count = 0
        await Promise.all(Array.from({ length: callers }, async (_, caller) => {
            const names = Array.from({ length: Math.ceil(NAMES / callers) }, (_, at) => `order:${at * callers + caller}`)
            let done = 0
            while (done % batch !== 0 || now() < deadline)
                await client.under(names[done++ % names.length], nothing)
            count += done
        }))
        return { count, perSecond: count / (time() - begun) * 1e9 }
    }
    await prove(client, 5)
    let warmed = 0
    while (warmed < warmUp)
        warmed += (await run(300)).count
    const counted = counting(profile)
    const { count, perSecond } = await run(milliseconds)
    return { perSecond, usage: counted(count) }
}
