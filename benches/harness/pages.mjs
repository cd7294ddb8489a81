// Writes the figures of a run into docs/performance.md and its picture. The README repeats a few.
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { PANELS, ROUTE, SECTIONS, STANDBYS } from "../published.mjs"
import { compare, display, displayRatio, noiseOf } from "./compare.mjs"
import { description, picture } from "./picture.mjs"

const BEGIN = "<!-- figures: written by npm run bench -->", END = "<!-- end of figures -->"
const BEGIN_ROUTE = "<!-- figures: written by npm run bench -- route -->"
const BEGIN_STANDBYS = "<!-- figures: written by npm run bench -- standbys -->"
const PICTURE = "hand-over.svg"
const HEAD = [ "case", "compared with", "ipc-mutex", "peer", "ratio", "range" ]

/** The arguments for `compare()`. */
function measured (scenarios, id, key) {
    const { metrics, results } = scenarios.find((scenario) => scenario.id === id) ?? {}
    if (results === undefined)
        throw new Error(`${id} was not measured, so the pages stay as they are`)
    return [ key === undefined ? metrics[0] : metrics.find((each) => each.key === key), results ]
}

/** The figures of ipc-mutex and of the peers with these labels, for the metric with this `key`, or else the first. */
function figuresOf (scenarios, id, labels, { show = display, key } = {}) {
    const [ metric, results ] = measured(scenarios, id, key)
    const { ours, peers } = compare(metric, results)
    const peer = (label) => {
        const found = peers.find((each) => each.label === label)
        if (found === undefined)
            throw new Error(`${id} was measured without ${label}, so the pages stay as they are`)
        return found
    }
    return [ { ...ours, label: "ipc-mutex" }, ...labels.map(peer) ].map((each) => ({ ...each, shown: show(each.value, metric.unit) }))
}

/** The bars of a panel are compared at a glance, so all times are in milliseconds. */
const inOneUnit = (value, unit) => unit === "ns" ? display(value / 1e6, "ms") : display(value, unit)

const line = (cells) => `| ${cells.join(" | ")} |`

function table (scenarios, rows) {
    const lines = rows.map(({ id, title, peer: label, token = true, metric: key }) => {
        const [ ours, peer ] = figuresOf(scenarios, id, [ label ], { key })
        return [ token ? `${title}, with a token` : title, token ? `${label}, no token` : label, ours.shown, peer.shown, ...displayRatio(peer) ]
    })
    return [ HEAD, [ "---", "---", "--:", "--:", "--:", "--:" ], ...lines ].map(line).join("\n")
}

/** A ratio in words. A difference within the noise is none. It counts from the worse side, so a loss and a win get the same test. */
export function verdict (ratio, noise) {
    const factor = Math.max(ratio, 1 / ratio)
    if (Math.round(factor * 100) - 100 <= Math.round(noise * 100))
        return "the same"
    return `${factor.toFixed(factor < 1.1 ? 2 : 1)}× ${ratio > 1 ? "faster" : "slower"}`
}

/** The cells of a row of the route, by the heading of their column. */
function routeCells (scenarios, { id, title, peer: label, token = true, metric: key, floor: floorId = id }) {
    const [ ours, peer ] = figuresOf(scenarios, id, [ label ], { key })
    const [ metric, results ] = measured(scenarios, id, key), noise = noiseOf(metric, results)
    const { floor } = compare(...measured(scenarios, floorId, key))
    // They are counted after all clients have worked.
    const hasConnections = key !== "one" && "connections" in results[0].values
    const connections = hasConnections ? figuresOf(scenarios, id, [ label ], { key: "connections", show: Math.round }) : []
    return {
        "case": token ? `${title}, with a token` : title, "compared with": label, "ipc-mutex": ours.shown, "peer": peer.shown,
        "no lock": floor === undefined ? "" : display(floor.value, metric.unit),
        "ratio": peer.ratio.toFixed(2), "noise": `±${noise.toFixed(2)}`, "ipc-mutex is": verdict(peer.ratio, noise),
        "connections": connections.map(({ shown }) => shown).join(" / ")
    }
}

/** A table with the columns in `head`, by default all. */
function routeTable (scenarios, rows, head) {
    const cells = rows.map((row) => routeCells(scenarios, row)), columns = head ?? Object.keys(cells[0])
    const rule = columns.map((column) => [ "case", "compared with", "ipc-mutex is" ].includes(column) ? "---" : "--:")
    return [ columns, rule, ...cells.map((row) => columns.map((column) => row[column])) ].map(line).join("\n")
}

/** Names each run that these scenarios come from. */
function origin (scenarios, command) {
    const sentence = ({ run: { version, rounds, machine } }) => `Version ${version}, measured by \`${command} --rounds ${rounds}\` with ${machine}.`
    return [ ...new Set(scenarios.map(sentence)) ].join(" ")
}

function routeFigures (scenarios) {
    const [ roundTrip ] = figuresOf(scenarios, "route/onpgtoken", [], { key: "roundTrip" })
    const distance = `A round trip from the route to its database took ${(roundTrip.value / 1e6).toFixed(1)} ms.`
    return {
        marker: BEGIN_ROUTE,
        page: [ `${origin(scenarios, "npm run bench -- route")} ${distance}`, routeTable(scenarios, ROUTE) ],
        readme: [ routeTable(scenarios, ROUTE.filter(({ headline }) => headline), [ "case", "ipc-mutex", "no lock", "ipc-mutex is", "compared with" ]) ]
    }
}

function otherFigures (scenarios) {
    const panels = PANELS.map((panel) => ({ ...panel, bars: figuresOf(scenarios, panel.id, panel.peers, { show: inOneUnit }) }))
    const image = (folder) => `![${description(panels)}](${folder}${PICTURE})`
    const tables = SECTIONS.flatMap(({ title, rows }) => [ `### ${title}`, table(scenarios, rows) ])
    return {
        marker: BEGIN,
        page: [ origin(scenarios, "npm run bench --"), ...tables, "### Waiting", image("") ],
        readme: [ image("docs/") ],
        svg: picture(panels)
    }
}

function standbyFigures (scenarios) {
    const { stores, counts } = STANDBYS
    const rows = Object.entries(stores).map(([ store, title ]) => {
        const figures = (key) => counts.map((count) => compare(...measured(scenarios, `standbys/${store}${count}`, key)))
        const shares = [ figures("share")[0].floor, ...figures("share").map(({ ours }) => ours) ]
        return [ title, ...shares.map(({ value }) => value.toFixed(value < 10 ? 1 : 0)), ...figures("connections").map(({ ours }) => ours.value) ]
    })
    const columns = [ "CPU, no client", ...[ "CPU", "connections" ].flatMap((metric) => counts.map((count) => `${metric}, ${count} standbys`)) ]
    const lines = [ [ "store", ...columns ], [ "---", ...columns.map(() => "--:") ], ...rows ]
    return { marker: BEGIN_STANDBYS, page: [ origin(scenarios, "npm run bench -- standbys"), lines.map(line).join("\n") ] }
}

/** The text of `file`, with the paragraphs `part[key]` of each part between its markers. */
function withFigures (file, parts, key) {
    let text = readFileSync(file, "utf8")
    for (const { marker, [key]: paragraphs } of parts.filter((part) => key in part)) {
        const begin = text.indexOf(marker), end = text.indexOf(END, begin)
        if (begin < 0 || end < 0)
            throw new Error(`${file} needs the lines ${marker} and ${END}`)
        text = [ text.slice(0, begin) + marker, ...paragraphs, text.slice(end) ].join("\n\n")
    }
    return text
}

/**
 * Rewrites the figures of the route, of the standbys and of the other rows, depending on what was measured. After an error, no file has changed.
 * @param {string} root the folder of the repository
 * @param {...{ version: string, machine: string, rounds: number, scenarios: object[] }} runs as saved in benches/results/.
 *     The last run that has a scenario counts
 */
export function writePages (root, ...runs) {
    const scenarios = [ ...new Map(runs.flatMap((run) => run.scenarios.map((scenario) => [ scenario.id, { ...scenario, run } ]))).values() ]
    const writerOf = ({ id }) => ({ route: routeFigures, standbys: standbyFigures })[id.split("/")[0]] ?? otherFigures
    const parts = [ ...new Set(scenarios.map(writerOf)) ].map((writer) => writer(scenarios.filter((scenario) => writerOf(scenario) === writer)))
    const page = join(root, "docs/performance.md"), readme = join(root, "README.md")
    const files = [
        [ page, withFigures(page, parts, "page") ],
        [ readme, withFigures(readme, parts, "readme") ],
        ...parts.filter(({ svg }) => svg).map(({ svg }) => [ join(root, "docs", PICTURE), svg ])
    ]
    for (const [ file, text ] of files)
        writeFileSync(file, text)
}
