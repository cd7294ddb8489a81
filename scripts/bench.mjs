// Measures ipc-mutex against its peers and against the floor, the least that any library must spend.
//   npm run bench                      everything; up to an hour
//   npm run bench -- --quick           fewer and shorter rounds
//   npm run bench -- redis handover    only that group, and of it only that scenario; several of each may be named
//   npm run bench -- --rounds 9        more rounds; --no-docs leaves the pages as they are
//   npm run bench -- --against ../old redis  ours and that of another clone, which has been built: is a change faster or slower?
//                                      Without a group or scenario, floors and peers take part too.
//   npm run bench -- --profile etcd    ours and the floor (without one, the peers), and where their processor time goes: of the servers, of the clients' main
//                                      threads, and of their other threads by name. Linux only; for calls, mpm, redis, pgsql, etcd and consul.
// Prints a table and writes benches/results/<time>.json. It also writes the figures of each page whose groups have all run.
// Fails if a lock let two in at once.
import { existsSync, mkdirSync, writeFileSync } from "node:fs"
import { basename, join, resolve } from "node:path"
import { parseArgs } from "node:util"
import { root } from "./cargo.mjs"
import { installPeers } from "../benches/harness/peers.mjs"
import { measure } from "../benches/harness/rounds.mjs"
import { compare } from "../benches/harness/compare.mjs"
import { cells, markdown, table } from "../benches/harness/table.mjs"
import { PROFILE_HEAD, profileCells, requireCounters } from "../benches/harness/profile.mjs"
import { writePages } from "../benches/harness/pages.mjs"
import { machine } from "../benches/harness/machine.mjs"

const GROUPS = [ "calls", "network", "records", "spm", "names", "permits", "mpm", "lpm", "redis", "pgsql", "etcd", "consul", "rpm", "package" ]
/** Where the time of somebody else's processor is part of a lock's. */
const PROFILED = [ "calls", "mpm", "redis", "pgsql", "etcd", "consul" ]

const { values: options, positionals } = parseArgs({
    allowPositionals: true,
    options: { quick: { type: "boolean" }, rounds: { type: "string" }, "no-docs": { type: "boolean" }, profile: { type: "boolean" },
        against: { type: "string" } }
})
const wantedGroups = positionals.filter((name) => GROUPS.includes(name))
const wantedScenarios = positionals.filter((name) => !GROUPS.includes(name)).map((name) => name.replaceAll("-", ""))
const quick = options.quick === true
const profiling = options.profile === true
if (profiling) {
    requireCounters()
    const others = wantedGroups.filter((name) => !PROFILED.includes(name))
    if (others.length > 0)
        throw new Error(`--profile is for ${PROFILED.join(", ")}, not for ${others.join(" and ")}`)
}
const budget = { quick, rounds: Number(options.rounds ?? (quick ? 2 : 5)), milliseconds: quick ? 400 : 1000 }

const isComplete = positionals.length === 0 && !profiling
const hasPeers = isComplete || options.against === undefined

/** Who takes part: all, or only those that the options ask for. */
function contenders (all) {
    if (options.against === undefined)
        return profiling && all.some(({ role }) => role === "floor") ? all.filter(({ role }) => role !== "peer") : all
    const clone = resolve(options.against)
    const ours = all.filter(({ role }) => role === "ours")
    // Only a contender with a file can be loaded from another clone, and an older clone may lack the file.
    const isInClone = ({ file }) => file !== undefined && existsSync(join(clone, `benches/contenders/${file}.mjs`))
    const clones = ours.filter(isInClone).map((each) => ({ ...each, role: "clone", label: basename(clone), clone }))
    return [ ...hasPeers ? all : ours, ...clones ]
}

async function runGroup (name) {
    const { group } = await import(`../benches/groups/${name}.mjs`)
    const scenarios = group.scenarios.filter((scenario) => wantedScenarios.length === 0 || wantedScenarios.includes(scenario.name))
        .map((scenario) => ({ ...scenario, contenders: contenders(scenario.contenders) }))
    if (scenarios.length === 0)
        return undefined
    console.log(`\n${group.title}`)
    const { target, server, stop } = await group.start()
    const measured = []
    try {
        for (const scenario of scenarios) {
            process.stdout.write(`  ${scenario.title} ...`)
            const begun = performance.now()
            const results = await measure(scenario, target, { ...budget, server, profile: profiling ? server?.pids ?? [] : undefined })
            measured.push({ scenario, results, rows: scenario.metrics.map((metric) => compare(metric, results)) })
            console.log(` ${((performance.now() - begun) / 1000).toFixed(1)} s`)
        }
    }
    finally {
        await stop()
    }
    return { group, measured }
}

/** What is kept of a run, without what is told by other values. */
function record (runs) {
    return {
        machine: machine(), quick, rounds: budget.rounds, date: new Date().toISOString(),
        groups: runs.map(({ group, measured }) => ({ name: group.name, scenarios: measured.map(({ scenario, results, rows }) => ({
            name: scenario.name, title: scenario.title,
            results: results.map(({ contender, metrics, usage }) => ({ role: contender.role, label: contender.label, metrics, usage })),
            ratios: rows.map(({ metric, toFloor, toPeer, toClone }) => ({ metric: metric.key, toFloor, toPeer, toClone }))
        })) }))
    }
}

if (hasPeers)
    installPeers()
console.log(`${machine()}; ${budget.rounds} rounds${quick ? ", quick" : ""}`)
const runs = []
for (const name of wantedGroups.length > 0 ? wantedGroups : profiling ? PROFILED : GROUPS) {
    const run = await runGroup(name)
    if (run !== undefined)
        runs.push(run)
}
if (runs.length === 0)
    throw new Error(`no scenario is called ${positionals.join(" or ")}`)

const lines = runs.flatMap(({ group, measured }) =>
    [ [ `-- ${group.title}`, ...Array(7).fill("") ], ...measured.flatMap(({ scenario, rows }) => cells(scenario, rows)) ])
console.log(`\n${table(lines)}\n\nA ratio above 1 means that ipc-mutex is better.`)
const profile = runs.flatMap(({ group, measured }) =>
    [ [ `-- ${group.title}`, ...Array(5).fill("") ], ...measured.flatMap(({ scenario, results }) => profileCells(scenario, results)) ])
if (profiling)
    console.log(`\n${table(profile, PROFILE_HEAD)}`)

const results = join(root, "benches/results")
mkdirSync(results, { recursive: true })
const file = join(results, new Date().toISOString().replace(/[:.]/g, "-"))
writeFileSync(`${file}.json`, JSON.stringify(record(runs), null, 4))
writeFileSync(`${file}.md`, `${[ markdown(lines), ...profiling ? [ markdown(profile, PROFILE_HEAD) ] : [] ].join("\n\n")}\n`)
if (wantedScenarios.length === 0 && hasPeers && !profiling && !options["no-docs"]) {
    const missing = GROUPS.filter((name) => !runs.some(({ group }) => group.name === name))
    for (const page of writePages(root, runs, { ...budget, machine: machine() }, missing))
        console.log(`wrote the figures of ${page}`)
}
console.log(`\nevery lock was exclusive; ${file}.json`)
// Whatever a peer has left open must not keep this alive.
process.exit(0)
