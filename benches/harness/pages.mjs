// Writes the figures of a run into docs/performance.md, its picture and docs/internals/benchmarks.md. The README repeats a few.
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { CPU_TIME, FIRST_LOCK, PANELS, ROUTE, SECTIONS, STANDBYS } from "../published.mjs"
import { compare, display, displayRatio, noiseOf } from "./compare.mjs"
import { description, picture } from "./picture.mjs"

const BEGIN = "<!-- figures: written by npm run bench -->", END = "<!-- end of figures -->"
const BEGIN_ROUTE = "<!-- figures: written by npm run bench -- route -->"
const BEGIN_STANDBYS = "<!-- figures: written by npm run bench -- standbys -->"
const BEGIN_FIRST_LOCK = "<!-- figures: written by npm run bench -- first -->"
const BEGIN_CPU_TIME = "<!-- figures: written by npm run bench -- cpu -->"
const PICTURE = "hand-over.svg"
const FILES = { readme: "README.md", performance: "docs/performance.md", benchmarks: "docs/internals/benchmarks.md" }
/** In a line, stands for the page's present line. The text before it is how that line must begin, and the text after it is appended. */
const KEPT = "\0"

const TEXT = "---", FIGURE = "--:"
const PAIR_HEAD = { "case": TEXT, "compared with": TEXT, "ipc-mutex": FIGURE, "peer": FIGURE }
const CALL_HEAD = { ...PAIR_HEAD, ratio: FIGURE, range: FIGURE }
const ROUTE_HEAD = { ...PAIR_HEAD, "no lock": FIGURE, "ratio": FIGURE, "noise": FIGURE, "ipc-mutex is": TEXT, "connections": FIGURE }
const README_HEAD = { "case": TEXT, "compared with": TEXT, "ipc-mutex is": TEXT }

const has = (scenarios, id) => scenarios.some((scenario) => scenario.id === id)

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

/** A row has the cells that `cellsOf` gives. If its scenario was not measured, the row stays as it is. */
function table (scenarios, head, rows, cellsOf) {
    const lines = rows.map((row) => has(scenarios, row.id) ? line(cellsOf(scenarios, row)) : `| ${row.title}${KEPT}`)
    return [ line(Object.keys(head)), line(Object.values(head)), ...lines ].join("\n")
}

function callCells (scenarios, { id, title, peer: label, token = true, metric: key }) {
    const [ ours, peer ] = figuresOf(scenarios, id, [ label ], { key })
    return [ token ? `${title}, with a token` : title, token ? `${label}, no token` : label, ours.shown, peer.shown, ...displayRatio(peer) ]
}

function readmeCells (scenarios, { id, title, peer: label, metric: key }) {
    const [ , peer ] = figuresOf(scenarios, id, [ label ], { key })
    return [ title, label, verdict(peer.ratio, noiseOf(...measured(scenarios, id, key))) ]
}

/** A ratio in words. A difference within the noise is none. It counts from the worse side, so a loss and a win get the same test. */
export function verdict (ratio, noise) {
    const factor = Math.max(ratio, 1 / ratio)
    if (Math.round(factor * 100) - 100 <= Math.round(noise * 100))
        return "the same"
    return `${factor.toFixed(factor < 1.1 ? 2 : 1)}× ${ratio > 1 ? "faster" : "slower"}`
}

function routeCells (scenarios, { id, title, peer: label, token = true, metric: key, floor: floorId = id }) {
    const [ ours, peer ] = figuresOf(scenarios, id, [ label ], { key })
    const [ metric, results ] = measured(scenarios, id, key), noise = noiseOf(metric, results)
    const { floor } = compare(...measured(scenarios, floorId, key))
    // They are counted after all clients have worked.
    const hasConnections = key !== "one" && "connections" in results[0].values
    const connections = hasConnections ? figuresOf(scenarios, id, [ label ], { key: "connections", show: Math.round }) : []
    return [
        token ? `${title}, with a token` : title, label, ours.shown, peer.shown, floor === undefined ? "" : display(floor.value, metric.unit),
        peer.ratio.toFixed(2), `${(1 + noise).toFixed(2)}×`, verdict(peer.ratio, noise), connections.map(({ shown }) => shown).join(" / ")
    ]
}

function standbyCells (scenarios, { store, title }) {
    const figures = (key) => STANDBYS.counts.map((count) => compare(...measured(scenarios, `standbys/${store}${count}`, key)))
    const shares = [ figures("share")[0].floor, ...figures("share").map(({ ours }) => ours) ]
    return [ title, ...shares.map(({ value }) => value.toFixed(value < 10 ? 1 : 0)), ...figures("connections").map(({ ours }) => ours.value) ]
}

/** Names each run that `rows` come from. If some rows were not measured, the page also keeps naming its earlier runs. */
function origin (scenarios, rows, command) {
    const shown = scenarios.filter(({ id }) => has(rows, id)), isWhole = rows.every(({ id }) => has(scenarios, id))
    const sentences = [ ...new Set(shown.map(({ run }) => run)) ].map(({ version, rounds, machine, scenarios: all }) => {
        if (isWhole)
            return `Version ${version}, measured by \`${command} --rounds ${rounds}\` with ${machine}.`
        const names = [ ...new Set(all.flatMap(({ id }) => id.split("/"))) ].join(" ")
        return ` The rows of \`npm run bench -- ${names} --rounds ${rounds}\` were measured again on version ${version}, with ${machine}.`
    })
    return isWhole ? [ ...new Set(sentences) ].join(" ") : `Version ${KEPT}${sentences.join("")}`
}

function distance (scenarios) {
    const [ roundTrip ] = figuresOf(scenarios, "route/onpgtoken", [], { key: "roundTrip" })
    return ` A round trip from the route to its database took ${(roundTrip.value / 1e6).toFixed(1)} ms.`
}

function routeFigures (scenarios) {
    const setup = origin(scenarios, ROUTE, "npm run bench -- route") + (has(scenarios, "route/onpgtoken") ? distance(scenarios) : "")
    return {
        marker: BEGIN_ROUTE,
        performance: [ setup, table(scenarios, ROUTE_HEAD, ROUTE, routeCells) ],
        readme: [ table(scenarios, README_HEAD, ROUTE.filter(({ headline }) => headline), readmeCells) ]
    }
}

function callFigures (scenarios) {
    const tables = SECTIONS.flatMap(({ title, rows }) => [ `### ${title}`, table(scenarios, CALL_HEAD, rows, callCells) ])
    return { marker: BEGIN, benchmarks: [ origin(scenarios, SECTIONS.flatMap(({ rows }) => rows), "npm run bench --"), ...tables ] }
}

function pictureFigures (scenarios) {
    const panels = PANELS.map((panel) => ({ ...panel, bars: figuresOf(scenarios, panel.id, panel.peers, { show: inOneUnit }) }))
    const image = `![${description(panels)}](${PICTURE})`
    return { marker: BEGIN, performance: [ origin(scenarios, PANELS, "npm run bench --"), image ], svg: picture(panels) }
}

function standbyFigures (scenarios) {
    const { stores, counts } = STANDBYS
    const rows = Object.entries(stores).map(([ store, title ]) => ({ id: `standbys/${store}${counts[0]}`, store, title }))
    const columns = [ "CPU, no client", ...[ "CPU", "connections" ].flatMap((metric) => counts.map((count) => `${metric}, ${count} standbys`)) ]
    const head = { store: TEXT, ...Object.fromEntries(columns.map((column) => [ column, FIGURE ])) }
    return { marker: BEGIN_STANDBYS, benchmarks: [ origin(scenarios, rows, "npm run bench -- standbys"), table(scenarios, head, rows, standbyCells) ] }
}

function firstLockCells (scenarios, { id, title, peer: label }) {
    return [ title, label, ...figuresOf(scenarios, id, [ label ]).map(({ shown }) => shown) ]
}

function firstLockFigures (scenarios) {
    const paragraphs = [ origin(scenarios, FIRST_LOCK, "npm run bench -- first"), table(scenarios, PAIR_HEAD, FIRST_LOCK, firstLockCells) ]
    return { marker: BEGIN_FIRST_LOCK, performance: paragraphs }
}

function cpuTimeCells (scenarios, { id, title, peer: label }) {
    const [ ours, peer ] = figuresOf(scenarios, id, label === undefined ? [] : [ label ])
    return peer === undefined ? [ title, "", ours.shown, "", "", "" ] : [ title, label, ours.shown, peer.shown, ...displayRatio(peer) ]
}

function cpuTimeFigures (scenarios) {
    const paragraphs = [ origin(scenarios, CPU_TIME, "npm run bench -- cpu"), table(scenarios, CALL_HEAD, CPU_TIME, cpuTimeCells) ]
    return { marker: BEGIN_CPU_TIME, performance: paragraphs }
}

/** `fresh`, with the line of `present` at the same position for each line that has `KEPT`. */
function withKeptLines (fresh, present) {
    const old = present.split("\n"), lines = fresh.split("\n")
    return lines.map((text, at) => {
        const [ start, addition ] = text.split(KEPT)
        if (addition === undefined)
            return text
        if (old.length !== lines.length || !old[at].startsWith(start))
            throw new Error("a page has other rows than benches/published.mjs, so measure all rows of its table")
        return old[at].endsWith(addition) ? old[at] : old[at] + addition
    }).join("\n")
}

/** The text of `file`, with the paragraphs `part[key]` of each part between its markers. */
function withFigures (file, parts, key) {
    let text = readFileSync(file, "utf8")
    for (const { marker, [key]: paragraphs } of parts.filter((part) => key in part)) {
        const begin = text.indexOf(marker), end = text.indexOf(END, begin)
        if (begin < 0 || end < 0)
            throw new Error(`${file} needs the lines ${marker} and ${END}`)
        text = text.slice(0, begin) + withKeptLines([ marker, ...paragraphs, "" ].join("\n\n"), text.slice(begin, end)) + text.slice(end)
    }
    return text
}

/**
 * Rewrites the figures that were measured, and leaves the others. After an error, no file has changed.
 * @param {string} root the folder of the repository
 * @param {...{ version: string, machine: string, rounds: number, scenarios: object[] }} runs as saved in benches/results/.
 *     The last run that has a scenario counts
 */
export function writePages (root, ...runs) {
    const scenarios = [ ...new Map(runs.flatMap((run) => run.scenarios.map((scenario) => [ scenario.id, { ...scenario, run } ]))).values() ]
    const ofGroup = { route: routeFigures, cpu: cpuTimeFigures, standbys: standbyFigures, first: firstLockFigures }
    const writerOf = ({ id }) => ofGroup[id.split("/")[0]] ?? (has(PANELS, id) ? pictureFigures : callFigures)
    const parts = [ ...new Set(scenarios.map(writerOf)) ].map((writer) => writer(scenarios.filter((scenario) => writerOf(scenario) === writer)))
    const files = [
        ...Object.entries(FILES).map(([ key, path ]) => [ join(root, path), withFigures(join(root, path), parts, key) ]),
        ...parts.filter(({ svg }) => svg).map(({ svg }) => [ join(root, "docs", PICTURE), svg ])
    ]
    for (const [ file, text ] of files)
        writeFileSync(file, text)
}
