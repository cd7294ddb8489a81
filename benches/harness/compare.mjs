// Compares ipc-mutex with the other contenders.
import { mean, standardError } from "./statistics.mjs"

/**
 * A figure is the mean of its rounds. A ratio is the quotient of two figures, and above 1 if ipc-mutex is better.
 * Its `low` and `high` are the extremes of the single rounds, so they enclose it.
 * @param {import("./rounds.mjs").Metric} metric
 * @param {import("./rounds.mjs").Result[]} results
 * @returns {{ ours: Figure, floor?: Figure, clone?: Figure, twin?: Figure, peers: Figure[] }} the best peer comes first
 * @typedef {{ label: string, value: number, ratio: number, low: number, high: number }} Figure
 */
export function compare ({ key, better }, results) {
    const quotient = (ours, other) => better === "lower" ? other / ours : ours / other
    const own = results.find(({ role }) => role === "ours").values[key]
    const of = (wanted) => results.filter(({ role, values }) => role === wanted && key in values).map(({ label, values: { [key]: rounds } }) => {
        const ratios = rounds.map((value, round) => quotient(own[round], value))
        return { label, value: mean(rounds), ratio: quotient(mean(own), mean(rounds)), low: Math.min(...ratios), high: Math.max(...ratios) }
    })
    const peers = of("peer").sort((one, other) => one.ratio - other.ratio)
    return { ours: of("ours")[0], floor: of("floor")[0], clone: of("clone")[0], twin: of("twin")[0], peers }
}

/** How far from 1 a ratio can be by chance: the distance of ipc-mutex from its twin, plus two standard errors of their rounds. */
export function noiseOf ({ key }, results) {
    const [ own, twin ] = [ "ours", "twin" ].map((wanted) => results.find(({ role }) => role === wanted).values[key])
    return Math.abs(mean(own) / mean(twin) - 1) + 2 * standardError(own.map((value, round) => value / twin[round]))
}

const figures = (number) => number.toLocaleString("en-US", { maximumSignificantDigits: 3 })

/** A value with its unit, to three figures. */
export function display (value, unit) {
    switch (unit) {
        case "ns":
            return value < 1e3 ? `${figures(value)} ns` : value < 1e6 ? `${figures(value / 1e3)} µs` : `${figures(value / 1e6)} ms`
        case "/s":
            return `${figures(value)}/s`
        case "bytes":
            return Math.abs(value) >= 1e6 ? `${figures(value / 1e6)} MB` : value >= 1e3 ? `${figures(value / 1e3)} kB` : `${figures(value)} B`
        case "yes/no":
            return value === 1 ? "yes" : "no"
        case "":
            return figures(value)
        default:
            return `${figures(value)} ${unit}`
    }
}

/** A ratio and its range, with no more digits than the measurement supports. */
export function displayRatio ({ ratio, low, high }) {
    const digits = ratio < 0.01 ? 4 : ratio < 2 ? 2 : ratio < 20 ? 1 : 0
    return [ ratio.toFixed(digits), `${low.toFixed(digits)}–${high.toFixed(digits)}` ]
}
