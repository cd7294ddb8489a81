// Loads in which no process waits for another. See `Load` in slices.mjs.
import { percentile } from "./statistics.mjs"

/**
 * Locks within one thread, by processor time.
 * @param {{ kind: "pairs" | "calls" | "permits", callers?: number, names?: number }} argument see workloads/local.mjs
 */
export const inThread = (argument) => ({
    slices: 30,
    async start ([ agent ]) {
        await agent.call("prepareSlices", argument)
        return { slice: () => agent.call("slice", { milliseconds: 10 }), values: () => agent.call("finishSlices") }
    }
})

/**
 * Callers that never leave their lock idle, by processor time.
 * @param {{ callers?: number, names?: number }} argument see workloads/steady.mjs
 */
export const steady = (argument) => ({
    slices: 20,
    async start ([ agent ]) {
        const slice = { milliseconds: 10 }
        await agent.call("prepareSteady", { ...argument, ...slice })
        return { slice: () => agent.call("steadySlice", slice), values: () => agent.call("finishSteady") }
    }
})

/** Adds up the slices of a workload that returns `{ count, nanoseconds }`. */
export function rate (work) {
    let calls = 0, time = 0
    return {
        async slice () {
            const { count, nanoseconds } = await work()
            calls += count
            time += nanoseconds
            return count
        },
        values: () => ({ perSecond: calls / time * 1e9 })
    }
}

/**
 * Functions under free locks.
 * @param {{ callers?: number, names?: number, warmUp?: number, slice?: number }} argument `slice` is in milliseconds; see workloads/calls.mjs
 */
export const calls = ({ slice = 25, ...argument }) => ({
    slices: 20,
    async start ([ agent ]) {
        await agent.call("prepareCalls", argument)
        return rate(() => agent.call("calls", { milliseconds: slice }))
    }
})

/** As `calls`, on Redis. After the slices, while the other contenders rest, it counts the server's commands per call. */
export const countedCalls = (argument) => ({
    ...calls(argument),
    async start ([ agent ]) {
        const { slice, values } = await calls(argument).start([ agent ])
        return { slice, values: async () => ({ ...values(), commands: await agent.call("commandsPerCall", { milliseconds: 100 }) }) }
    }
})

/** One caller on each of `ids` open locks, all at once. */
export const many = (ids) => ({
    slices: 8,
    async start ([ agent ]) {
        await agent.call("many", { ids, milliseconds: 250 })
        return rate(() => agent.call("many", { ids, milliseconds: 100 }))
    }
})

/** The time of a pair on one free lock, after `warmUp` pairs. */
export const pairs = (warmUp) => ({
    slices: 20,
    async start ([ agent ]) {
        const slices = []
        await agent.call("pairs", { warmUp, milliseconds: 25 })
        return {
            async slice () {
                slices.push(await agent.call("pairs", { milliseconds: 25 }))
                return slices.at(-1).times.length
            },
            values: () => latency(slices.flatMap(({ times }) => [ ...times ]))
        }
    }
})

export const latency = (times) => ({ p50: percentile(times, 0.5), p99: percentile(times, 0.99) })
