// Runs the contenders of a scenario in turn, round after round, so that what disturbs the machine disturbs them all.
import { summary, median } from "./statistics.mjs"
import { added } from "./profile.mjs"

/**
 * @typedef {object} Contender
 * @property {"ours" | "floor" | "peer" | "clone"} role
 * @property {string} label as in tables
 * @property {string} file of benches/contenders/
 * @property {string} name what the file exports
 * @property {boolean} [excludes] false: it is no lock
 */

/**
 * @param {object} scenario see benches/groups/
 * @param {object} target what contenders connect to
 * @param {{ rounds: number, milliseconds: number, quick: boolean, profile?: number[] }} budget `profile`: ids of the servers' processes, if
 *     time of the processor is to be counted
 * @returns {Promise<object[]>} for each contender its metrics by name, `{ rounds: number[], median, low, high }`, and what it used
 */
export async function measure (scenario, target, budget) {
    const results = scenario.contenders.map((contender) => ({ contender, rounds: [] }))
    const rounds = Math.min(budget.rounds, scenario.rounds ?? Infinity)
    for (let round = 0; round < rounds; round++) {
        const order = round % 2 === 0 ? results : [ ...results ].reverse()
        const values = await runRound(scenario, order.map(({ contender }) => contender), target, { ...budget, round })
        order.forEach((result, at) => result.rounds.push(values[at]))
    }
    return results.map(({ contender, rounds: measured }) => ({
        contender,
        usage: added(measured.map(({ usage }) => usage)),
        metrics: Object.fromEntries(scenario.metrics.filter(({ key }) => measured[0][key] !== undefined).map(({ key }) => {
            const values = measured.map((each) => Number(each[key]))
            return [ key, { rounds: values, ...summary(values) } ]
        }))
    }))
}

/**
 * A scenario has either `run` for one contender, or `runAll` for all of them.
 * @returns {Promise<object[]>} the values of each contender
 */
async function runRound (scenario, contenders, target, budget) {
    if (scenario.runAll !== undefined)
        return scenario.runAll(contenders, budget)
    const values = []
    for (const contender of contenders)
        values.push(await scenario.run(contender, target, budget))
    return values
}

/** The median over the rounds of one contender's value by the other's of the same round. */
export function ratio (one, other) {
    return median(one.rounds.map((value, round) => value / other.rounds[round]))
}
