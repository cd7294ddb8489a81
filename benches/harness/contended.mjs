// Loads in which callers compete for one name. See `Load` in slices.mjs.
import { now } from "./clock.mjs"
import { checkHolds, occupancy } from "./exclusion.mjs"
import { freshId } from "./handover.mjs"
import { jain, mean, median, percentile } from "./statistics.mjs"

/** Runs a workload in all agents at once, and joins their results. */
export const fromAll = async (agents, method, argument) => (await Promise.all(agents.map((agent) => agent.call(method, argument)))).flat()

/** A player whose values are the means of its slices. `work` resolves to the values of one slice, with the `count` of its calls. */
function averaged (work) {
    const slices = []
    return {
        async slice () {
            slices.push(await work())
            return slices.at(-1).count
        },
        values: () => Object.fromEntries(Object.keys(slices[0]).map((key) => [ key, mean(slices.map((slice) => slice[key])) ]))
    }
}

/** Pairs of so many processes on one lock. */
export const crowd = (processes) => ({
    processes, slices: 3,
    async start (agents, contender) {
        const id = freshId("crowd")
        await agents[0].call("prime", { id, first: true })
        const work = async () => shares(await fromAll(agents, "crowd", { id, milliseconds: 300 }), contender)
        await work()
        return averaged(work)
    }
})

/** The rate and Jain's index of the workload `crowd`, for the time in which all processes competed. */
export function shares (results, { excludes = true }) {
    if (excludes)
        checkHolds(results.map(({ holds }) => holds))
    const from = Math.max(...results.map(({ begun }) => begun)), until = Math.min(...results.map(({ deadline }) => deadline))
    const counts = results.map(({ holds }) => holds.filter((time, at) => at % 2 === 0 && time >= from && time < until).length)
    return {
        count: results.reduce((sum, { holds }) => sum + holds.length / 2, 0),
        perSecond: counts.reduce((sum, count) => sum + count, 0) / (until - from) * 1e9,
        fairness: jain(counts)
    }
}

/**
 * Each process has `callers`, which hold the lock or one of `permits` for about `work` milliseconds, again and again.
 * The first quarter of a slice fills the queue, and does not count. Nor do the calls that end after the slice.
 */
export const backlog = ({ processes, callers, permits = 1, work = 0, slice = 320 }) => ({
    processes, slices: 4,
    async start (agents) {
        const run = async () => {
            const until = now() + slice * 1e6
            const holds = await fromAll(agents, "backlog", { callers, work, until })
            return { count: holds.length, ...occupancy(holds, permits, until - 0.75 * slice * 1e6, until) }
        }
        await run()
        return averaged(run)
    }
})

/** Processes hold one name for `work` milliseconds, and rest between their turns. */
export const turns = ({ processes, work }) => ({
    processes, slices: 3,
    async start (agents) {
        const run = async (milliseconds) => {
            const until = now() + milliseconds * 1e6
            return order(await fromAll(agents, "turns", { work, until }), until, work / 2 * 1e6)
        }
        await fromAll(agents, "turns", { work: 1, until: now() + 100e6 })
        return averaged(() => run(8 * processes * work))
    }
})

/** Processes keep one name busy with holds of 1 ms. A wait that outlasts its slice ends early, because the other processes stop. */
export const queue = (processes) => ({
    processes, slices: 3,
    async start (agents) {
        const SECONDS = 1.5, waits = []
        await fromAll(agents, "turns", { work: 1, until: now() + 200e6 })
        const { slice, values } = averaged(async () => {
            const until = now() + SECONDS * 1e9, holds = await fromAll(agents, "turns", { work: 1, until })
            const { count, inOrder } = order(holds, until, 0)
            waits.push(...holds.map(({ asked, entered }) => entered - asked))
            return { count, inOrder, perSecond: holds.filter(({ entered }) => entered < until).length / SECONDS }
        })
        return { slice, values: () => ({ ...values(), wait: percentile(waits, 0.99) }) }
    }
})

/**
 * Of the holds that began before `until`: the percentage that overtook no waiter, and the median time between two.
 * @param {Array<{ asked: number, entered: number, left: number }>} all
 * @param {number} tolerance calls that are less far apart may reach the server in either order
 */
export function order (all, until, tolerance) {
    checkHolds([ all.flatMap(({ entered, left }) => [ entered, left ]) ])
    const holds = all.filter(({ entered }) => entered < until).sort((one, other) => one.entered - other.entered)
    const overtakes = (hold) => all.some(({ asked, entered }) => asked < hold.asked - tolerance && entered > hold.entered)
    return {
        count: all.length,
        inOrder: 100 * holds.filter((hold) => !overtakes(hold)).length / holds.length,
        gap: median(holds.slice(1).map((next, at) => next.entered - holds[at].left))
    }
}
