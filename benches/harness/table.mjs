// The printed table.
import { compare, display, displayRatio, noiseOf } from "./compare.mjs"

export const HEAD = [ "", "", "ipc-mutex", "beside", "", "ratio", "range", "noise" ]

/** One line of cells for each metric of a scenario and each contender beside ours. */
export function cells ({ id, title, metrics, results }) {
    return [ [ `${id}: ${title}` ], ...metrics.flatMap((metric) => {
        const { ours, floor, clone, twin, peers } = compare(metric, results)
        if (ours === undefined)
            return []
        const others = [ twin, clone, ...peers, floor && { ...floor, label: `floor: ${floor.label}` } ].filter(Boolean)
            .map((other) => [ other.label, display(other.value, metric.unit), ...Number.isFinite(other.ratio) ? displayRatio(other) : [] ])
        const [ first = [], ...rest ] = others
        if (Number.isFinite(twin?.ratio))
            first.push(`${(1 + noiseOf(metric, results)).toFixed(2)}×`)
        return [ [ "", metric.title, display(ours.value, metric.unit), ...first ], ...rest.map((other) => [ "", "", "", ...other ]) ]
    }) ]
}

/** Text with aligned columns. A line of one cell is a heading. */
export function table (lines, head) {
    const all = [ head, ...lines ]
    const widths = head.map((_, column) => Math.max(...all.filter((line) => line.length > 1).map((line) => line[column]?.length ?? 0)))
    return all.map((line) => line.map((cell, column) => cell.padEnd(widths[column])).join("  ").trimEnd()).join("\n")
}
