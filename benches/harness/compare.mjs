// Compares ipc-mutex with the other contenders.
import { ratio } from "./rounds.mjs"

/**
 * A row of the table. Each ratio is above 1 if ipc-mutex is better.
 * @param {{ key: string, title: string, unit: string, better: "lower" | "higher" }} metric
 */
export function compare (metric, results) {
    const of = (role) => results.filter(({ contender, metrics }) => contender.role === role && metrics[metric.key] !== undefined)
        .map(({ contender, metrics }) => ({ label: contender.label, ...metrics[metric.key] }))
    const [ ours ] = of("ours"), [ floor ] = of("floor"), [ clone ] = of("clone"), peers = of("peer")
    const better = (one, other) => metric.better === "lower" ? one < other : one > other
    const bestPeer = peers.reduce((best, peer) => best === undefined || better(peer.median, best.median) ? peer : best, undefined)
    const to = (other) => other && (metric.better === "lower" ? ratio(other, ours) : ratio(ours, other))
    return { metric, ours, floor, bestPeer, peers, toFloor: to(floor), toPeer: to(bestPeer), toClone: to(clone) }
}

/** A value with its unit, to three figures. */
export function display (value, unit) {
    const figures = (number) => number >= 1000 ? Math.round(number).toString() : Number(number.toPrecision(3)).toString()
    switch (unit) {
        case "ns":
            return value < 1e3 ? `${figures(value)} ns` : value < 1e6 ? `${figures(value / 1e3)} µs` : `${figures(value / 1e6)} ms`
        case "/s":
            return value >= 1e6 ? `${figures(value / 1e6)} M/s` : value >= 1e3 ? `${figures(value / 1e3)} k/s` : `${figures(value)} /s`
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
