// What tests of shared script calls need: many names at once, by either way to the server.
import { PATIENCE, ways } from "./lane.mjs"
import { LockManager } from "../../index.mjs"
import { atEnd } from "../support/ending.mjs"
import { settled } from "../support/settling.mjs"
import { PATIENT } from "./topology.mjs"

export const PATHS = { "the express lane": PATIENT, "the general path": { ...PATIENT, max_hold: 6000 } }
export const named = (count, prefix = "order") => Array.from({ length: count }, (_, at) => `${prefix}-${at}`)
export const lockAll = (locks, names) => Promise.all(names.map((name) => locks.lock(name)))
export const releaseAll = (held) => Promise.all(held.map((lock) => lock.release()))

/** Uses `names` until all their calls go by the express lane, and none has become old there. Any error ends that. */
export async function warmLane (locks, names) {
    let begun
    do {
        ways.length = 0
        begun = performance.now()
        await releaseAll(await lockAll(locks, names))
    } while (ways.some((way) => way !== "lane") || performance.now() - begun >= PATIENCE)
}

/** The result of one `round` on a warm lane. Only a round in which the machine has paused is repeated: the runtime takes old calls over. */
export async function onLane (locks, names, round) {
    for (;;) {
        await warmLane(locks, names)
        const begun = performance.now()
        const result = await round()
        if (performance.now() - begun < PATIENCE)
            return result
    }
}

function managerAt (t, url) {
    const locks = new LockManager(url)
    atEnd(t, () => locks.close())
    return locks
}

/** A manager that has settled at a single `server`. */
export async function settledManager (t, server, url, names) {
    const locks = managerAt(t, url)
    await settled(server, url, locks, names)
    return locks
}

/** A manager that has used `names`: by the express lane, unless the URL rules that out. Its probe may be under way, may fail, or may be needless. */
export async function warmed (t, url, names) {
    const locks = managerAt(t, url)
    await (url.includes("max_hold") ? releaseAll(await lockAll(locks, names)) : warmLane(locks, names))
    return locks
}
