// The CPU time per call as a metric, from the kernel's counters.
import { added, counting, requireCounters } from "./profile.mjs"

export const SERVER_TIME = { key: "serverTime", title: "server's CPU time per call", unit: "ns", better: "lower" }
export const TOTAL_TIME = { key: "totalTime", title: "CPU time of client and server per call", unit: "ns", better: "lower" }

/**
 * Adds both metrics to those of `load`. The client's time is that of all its threads.
 * @param {import("./slices.mjs").Load} load
 */
export const withCpuTime = (load) => ({
    ...load,
    async start (agents, contender, target) {
        requireCounters("a row of CPU time")
        const player = await load.start(agents, contender, target), usages = []
        return {
            async slice () {
                const counted = counting(target.pids, agents.map(({ pid }) => pid)), calls = await player.slice()
                usages.push(counted(calls))
                return calls
            },
            values () {
                const { pairs, spent } = added(usages), total = Object.values(spent).reduce((sum, { nanoseconds }) => sum + nanoseconds, 0)
                return { ...player.values(), serverTime: spent.server.nanoseconds / pairs, totalTime: total / pairs }
            }
        }
    }
})
