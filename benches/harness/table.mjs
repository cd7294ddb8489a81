// The printed table.
import { display } from "./compare.mjs"

const HEAD = [ "scenario", "", "ours (spread)", "floor", "best peer", "to floor", "to peer", "to clone" ]

export const ratioCell = (ratio) => Number.isFinite(ratio) ? display(Number(ratio.toFixed(2)), "") : ""
export const peerCell = (peer, { unit }) => peer ? `${peer.label}, ${display(peer.median, unit)}` : ""

/** One line of cells for each metric of a scenario. */
export function cells (scenario, rows) {
    return rows.map(({ metric, ours, floor, bestPeer, toFloor, toPeer, toClone }, at) => {
        const { unit } = metric
        return [
            at === 0 ? scenario.title : "",
            metric.title,
            ours.rounds.length === 1 ? display(ours.median, unit)
                : `${display(ours.median, unit)} (${display(ours.low, unit)} - ${display(ours.high, unit)})`,
            floor ? display(floor.median, unit) : "",
            peerCell(bestPeer, metric),
            ...[ toFloor, toPeer, toClone ].map(ratioCell)
        ]
    })
}

/** Text with aligned columns. */
export function table (lines, head = HEAD) {
    const all = [ head, ...lines ]
    const widths = head.map((_, column) => Math.max(...all.map((line) => line[column].length)))
    return all.map((line) => line.map((cell, column) => cell.padEnd(widths[column])).join("  ").trimEnd()).join("\n")
}

/** The same for Markdown. */
export function markdown (lines, head = HEAD) {
    const row = (line) => `| ${line.join(" | ")} |`
    return [ row(head), row(head.map(() => "---")), ...lines.map(row) ].join("\n")
}
