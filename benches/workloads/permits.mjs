// Functions under one semaphore. Timed as in local.mjs.
import { Overlap } from "../harness/exclusion.mjs"
import { spent } from "./local.mjs"

/**
 * So many callers run function after function. Fails if more than `target.permits` are inside.
 * @returns nanoseconds for each
 */
export async function limited ({ client, target, callers, count }) {
    let inside = 0
    const work = async () => {
        if (++inside > target.permits)
            throw new Overlap(`${inside} holders of ${target.permits} permits`)
        await null
        inside--
    }
    const run = (total) => Promise.all(Array.from({ length: callers }, async () => {
        for (let done = 0; done < total; done += callers)
            await client.under(work)
    }))
    await run(count / 5)
    const begun = spent()
    await run(count)
    return { each: (spent() - begun) / count }
}
