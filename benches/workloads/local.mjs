// Locks within one thread, for harness/alone.mjs. Calls are too short to be timed one by one, so the whole is: in time of the processor, which is
// the same as on a clock as nothing ever waits, and which does not count what else the machine does.
import { Overlap, prove } from "../harness/exclusion.mjs"

/** Milliseconds until everything is compiled. */
const WARM_UP = 500
/** The least number of calls between two readings of the clock: of all callers, and of each. */
const BATCH = 1000, BATCH_OF_EACH = 20

/** @typedef {{ loop: (count: number) => Promise<void>, check?: () => Promise<void> }} Load `loop` is one caller; `check` proves exclusion afterwards */

/** Nanoseconds that the processors have spent on this process, the collection of its garbage included. */
export function spent () {
    const { user, system } = process.cpuUsage()
    return (user + system) * 1e3
}

/** @type {Record<string, (argument: object) => Load | Promise<Load>>} */
const LOADS = {
    /** Pair after pair on one lock, both calls awaited. */
    async pairs ({ client }) {
        const lock = await client.lock("bench")
        const under = async (_, fn) => {
            await lock.acquire()
            await fn()
            await lock.release()
        }
        return {
            async loop (count) {
                for (let done = 0; done < count; done++) {
                    await lock.acquire()
                    await lock.release()
                }
            },
            check: () => prove({ under }, 50, 20)
        }
    },

    /** Function after function, under so many names in turn. */
    calls ({ client, names = 1 }) {
        const nothing = async () => {}
        let last = 0
        const name = names === 1 ? () => "order" : () => `order:${last = last === names ? 1 : last + 1}`
        return {
            async loop (count) {
                for (let done = 0; done < count; done++)
                    await client.under(name(), nothing)
            },
            check: () => prove(client)
        }
    },

    /** Function after function under one semaphore. Fails if more than `target.permits` are inside. */
    permits ({ client, target }) {
        let inside = 0
        const work = async () => {
            if (++inside > target.permits)
                throw new Overlap(`${inside} holders of ${target.permits} permits`)
            await null
            inside--
        }
        return {
            async loop (count) {
                for (let done = 0; done < count; done++)
                    await client.under(work)
            }
        }
    }
}

/** @type {Load & { callers: number, count: number, begun: number }} an agent takes part in one round */
let round

/** @param {{ kind: string, callers?: number }} argument */
export async function prepareSlices ({ kind, callers = 1, ...rest }) {
    round = { ...await LOADS[kind](rest), callers, count: 0, begun: 0 }
    await slice({ milliseconds: WARM_UP })
    round.count = 0
    round.begun = spent()
}

/** @returns {Promise<number>} the number of calls */
export async function slice ({ milliseconds }) {
    const { loop, callers, count: before } = round
    const each = Math.max(BATCH_OF_EACH, Math.ceil(BATCH / callers)), deadline = performance.now() + milliseconds
    do {
        await Promise.all(Array.from({ length: callers }, () => loop(each)))
        round.count += each * callers
    } while (performance.now() < deadline)
    return round.count - before
}

/** @returns {Promise<{ perSecond: number }>} of all callers together */
export async function finishSlices ({ client }) {
    const perSecond = round.count / (spent() - round.begun) * 1e9
    if (client.excludes !== false)
        await round.check?.()
    return { perSecond }
}
