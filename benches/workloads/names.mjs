// One lock per record, on a server.
import { now } from "../harness/clock.mjs"
import { prove } from "../harness/exclusion.mjs"

/** The part of all functions that runs before, to warm up. */
const PART = 0.2

/** One caller, function after function, under a new name each time. */
export async function records ({ client, count }) {
    const nothing = async () => {}
    let last = 0
    const loop = async (rounds) => {
        for (let done = 0; done < rounds; done++)
            await client.under(`order:${++last}`, nothing)
    }
    await loop(count * PART)
    const begun = now()
    await loop(count)
    const perSecond = count / (now() - begun) * 1e9
    await prove(client)
    return { perSecond }
}
