// Scenarios within one thread. A virtual processor can halve its speed from one second to the next, which processor time does not hide.
// So the contenders of a round are all alive, and take turns in short slices.
import { withAgentsOf } from "./agents.mjs"

/** Milliseconds. */
const SLICE = 10

/**
 * @param {object} target what contenders connect to
 * @param {{ kind: "pairs" | "calls" | "permits", callers?: number, names?: number }} load see workloads/local.mjs
 * @returns {(contenders: object[], budget: { milliseconds: number }) => Promise<Array<{ perSecond: number }>>} the `runAll` of a scenario
 */
export const inSlices = (target, load) => (contenders, { milliseconds }) => withAgentsOf(contenders, target, async (...agents) => {
    for (const agent of agents)
        await agent.call("prepareSlices", load)
    for (let passed = 0; passed < milliseconds; passed += SLICE)
        for (const agent of agents)
            await agent.call("slice", { milliseconds: SLICE })
    return Promise.all(agents.map((agent) => agent.call("finishSlices")))
})
