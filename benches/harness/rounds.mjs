// Runs scenarios round after round. Each round has fresh processes, because two processes of the same code differ by some percent.
// A load with `warmUps` keeps its processes instead, and its twin shows that difference.
import { added } from "./profile.mjs"
import { takeTurns } from "./slices.mjs"

/**
 * @typedef {object} Contender
 * @property {"ours" | "floor" | "peer" | "clone" | "twin"} role a twin is ours once more, and shows the noise
 * @property {string} label as in tables
 * @property {string} file of benches/contenders/
 * @property {string} name what the file exports
 * @property {boolean} [isPacked] for `run`: it has no `file`, and measures the packed form of its clone
 * @property {boolean} [takesBuild] it loads ipc-mutex from `target.build`, so it can measure a clone that lacks its file
 * @property {boolean} [excludes] false: it is no lock
 * @property {boolean} [isShared] for `load`: it is measured once for all scenarios of a batch, with the load and target of the first
 *
 * @typedef {{ key: string, title: string, unit: string, better: "lower" | "higher" }} Metric
 *
 * @typedef {object} Scenario has either `load` or `run`
 * @property {string} name
 * @property {string} title
 * @property {Contender[]} contenders
 * @property {Metric[]} metrics
 * @property {number} [rounds] at most so many
 * @property {import("./slices.mjs").Load} [load] the contenders take turns in slices
 * @property {(given: any, opened: Array<{ close: Function }>) => object | Promise<object>} [reach] for `load`: makes the contenders' target
 *     of the group's. What it adds to `opened` is closed after the round
 * @property {string} [batch] for `load`: scenarios of one batch also take turns with each other, so their figures can be compared.
 *     For `run`: scenarios of one batch run at the same time, which suits those that mostly wait
 * @property {(contender: Contender, given: any, budget: Budget) => Promise<object>} [run] a whole round of one contender, for what has no slices
 *
 * @typedef {{ rounds: number, milliseconds: number, quick?: boolean, profile?: boolean }} Budget `milliseconds` is for `run`
 *
 * @typedef {{ role: string, label: string, values: Record<string, number[]>, usage?: object }} Result of a contender: each round of each metric
 */

/** @returns {Scenario[][]} the scenarios that are measured together */
export function batches (scenarios) {
    const keys = new Set(scenarios.map(({ name, batch = name }) => batch))
    return [ ...keys ].map((key) => scenarios.filter(({ name, batch = name }) => batch === key))
}

/**
 * @param {Scenario[]} batch
 * @param {any} given the target of the group
 * @param {Budget} budget
 * @returns {Promise<Result[][]>} for each scenario, the results of its contenders
 */
export async function measure (batch, given, budget) {
    const rounds = [], [ { load } ] = batch, count = Math.min(budget.rounds, batch[0].rounds ?? Infinity)
    while (rounds.length < count)
        if (load === undefined)
            rounds.push(await wholeRounds(batch, given, budget, rounds.length))
        else
            rounds.push(...await slicedRounds(batch, given, budget, load.warmUps === undefined ? 1 : count))
    let entry = 0
    return batch.map(({ contenders, metrics }) => contenders.map(({ role, label }) => {
        const at = entry++, own = rounds.map((round) => round[at])
        const values = metrics.filter(({ key }) => own[0][key] !== undefined).map(({ key }) => [ key, own.map((each) => each[key]) ])
        return { role, label, values: Object.fromEntries(values), usage: added(own.map(({ usage }) => usage)) }
    }))
}

async function slicedRounds (batch, given, budget, count) {
    const entries = [], positions = [], opened = []
    try {
        for (const { load, contenders, reach } of batch) {
            const target = reach === undefined ? given : await reach(given, opened)
            for (const contender of contenders) {
                if (!contender.isShared || !entries.some((entry) => entry.contender === contender))
                    entries.push({ load, contender, target })
                positions.push(entries.findLastIndex((entry) => entry.contender === contender))
            }
        }
        const rounds = await takeTurns(entries, budget, count)
        return rounds.map((values) => positions.map((at) => values[at]))
    }
    finally {
        await Promise.all(opened.map((part) => part.close()))
    }
}

/** A failure waits for the other scenarios, because the group then stops their servers. */
async function wholeRounds (batch, given, budget, round) {
    const running = batch.map((scenario) => wholeRound(scenario, given, budget, round))
    await Promise.allSettled(running)
    return (await Promise.all(running)).flat()
}

/** The order alternates from round to round. */
async function wholeRound ({ contenders, run }, given, budget, round) {
    const values = [], order = [ ...contenders.keys() ]
    for (const at of round % 2 === 0 ? order : order.reverse())
        values[at] = await run(contenders[at], given, budget)
    return values
}
