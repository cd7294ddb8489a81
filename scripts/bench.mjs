// Measures ipc-mutex beside its peers and the floor, the least that any library must spend. See docs/internals/benchmarks.md.
//   npm run bench                       the published rows but the standbys and the first lock; rewrites their tables and the picture
//   npm run bench -- route              only the route's rows; rewrites their tables. --no-route: only the others
//   npm run bench -- cpu                only the rows of CPU time on Redis; rewrites their table. Linux only
//   npm run bench -- standbys           the published standbys; rewrites their table. With --all, also the unpublished ones
//   npm run bench -- first              a process's first lock; rewrites its table
//   npm run bench -- --against .        the same rows beside a copy of ipc-mutex; fails if one is too noisy to publish
//   npm run bench -- redis handover     only that group, and of it only that scenario; several of each may be named. --all: every group
//   npm run bench -- --against ../old   beside another clone, which has been built: is a change faster or slower?
//       with --peers, the peers take part too, and the pages are rewritten
//   npm run bench -- --noise spm        also beside a second instance of ipc-mutex, which shows how far a ratio is off by chance
//   npm run bench -- --from run.json    measures nothing; rewrites the rows that a saved run has. Of several, the last that has a row counts
//   npm run bench -- --profile etcd     also where the processor time goes. Linux only
//   --quick: fewer and shorter rounds; --rounds 15: more; --no-docs: the pages stay as they are
// Prints a table and writes benches/results/<time>.json. Fails if a lock let two in at once.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { basename, join, resolve } from "node:path"
import { parseArgs } from "node:util"
import { root } from "./cargo.mjs"
import { NOISE, PUBLISHED, STANDBY_IDS } from "../benches/published.mjs"
import { compare } from "../benches/harness/compare.mjs"
import { machine } from "../benches/harness/machine.mjs"
import { writePages } from "../benches/harness/pages.mjs"
import { hasFsExt, installPeers } from "../benches/harness/peers.mjs"
import { PROFILE_HEAD, hasCounters, profileCells, requireCounters } from "../benches/harness/profile.mjs"
import { batches, measure } from "../benches/harness/rounds.mjs"
import { HEAD, cells, table } from "../benches/harness/table.mjs"

const GROUPS = [
    "route", "cpu", "calls", "network", "records", "reservations", "spm", "names", "permits", "mpm", "lpm", "redis", "pgsql", "etcd", "consul", "rpm",
    "standbys", "jobs", "schedules", "mongodb", "costs", "features", "callers", "lookups", "patterns", "package", "first"
]

const flag = { type: "boolean" }
const { values: options, positionals } = parseArgs({
    allowPositionals: true,
    options: {
        "all": flag, "quick": flag, "no-docs": flag, "no-route": flag, "profile": flag, "peers": flag, "noise": flag,
        "rounds": { type: "string" }, "against": { type: "string" }, "from": { type: "string", multiple: true }
    }
})
const { quick, profile } = options
const isStandbyTable = positionals.join() === "standbys" && !options.all
const isFirstLockTable = positionals.join() === "first"
const defaultRounds = quick ? 2 : 9
const budget = { quick, profile, rounds: isStandbyTable ? 1 : Number(options.rounds ?? defaultRounds), milliseconds: quick ? 400 : 1000 }
const clone = options.against === undefined ? undefined : resolve(options.against)
const isPublished = positionals.every((name) => name === "route" || name === "cpu") && !options.all
const hasPeers = clone === undefined || options.peers

if (!Number.isInteger(budget.rounds) || budget.rounds < 1)
    throw new Error(`--rounds needs a whole number above 0, not "${options.rounds}"`)
if (clone !== undefined && !existsSync(join(clone, "benches/contenders")))
    throw new Error(`--against needs a clone of this repository, and ${clone} is none`)
if (profile)
    requireCounters()

/** Who takes part in a scenario. */
function contendersOf ({ id, contenders }) {
    const isShown = ({ role, label }) => PUBLISHED.get(id).includes(label) || id.startsWith("route/") && role !== "peer"
    const chosen = contenders.filter((contender) => contender.role === "ours" || hasPeers && (!isPublished || isShown(contender)))
    const ours = contenders.find(({ role }) => role === "ours")
    if (options.noise && !chosen.some(({ role }) => role === "twin"))
        chosen.push({ ...ours, role: "twin", label: "itself" })
    if (clone === undefined)
        return chosen
    // Any clone can be packed, or be given as a build. Otherwise a contender's file is loaded from the other clone, which may be too old to have it.
    const isInClone = ours.isPacked || ours.takesBuild || ours.file !== undefined && existsSync(join(clone, `benches/contenders/${ours.file}.mjs`))
    return isInClone ? [ ...chosen, { ...ours, role: "clone", label: basename(clone), clone } ] : chosen
}

/** The groups, with the scenarios and contenders that the arguments ask for. */
async function chosenGroups () {
    const named = GROUPS.filter((name) => positionals.includes(name))
    const wanted = positionals.filter((name) => !GROUPS.includes(name)).map((name) => name.replaceAll("-", ""))
    const groups = await Promise.all((named.length > 0 ? named : GROUPS).map(async (name) => (await import(`../benches/groups/${name}.mjs`)).group))
    const known = groups.flatMap(({ scenarios }) => scenarios.map(({ name }) => name)), unknown = wanted.find((name) => !known.includes(name))
    if (unknown !== undefined)
        throw new Error(`no group or scenario is called ${unknown}; choose from ${(named.length > 0 ? known : GROUPS).join(", ")}`)
    const isChosen = ({ id, name }) => {
        if (options["no-route"] && id.startsWith("route/"))
            return false
        if (id.startsWith("cpu/") && !named.includes("cpu") && !hasCounters())
            return false
        if (isStandbyTable)
            return STANDBY_IDS.includes(id)
        return isPublished ? PUBLISHED.has(id) : wanted.length === 0 || wanted.includes(name)
    }
    return groups.map((group) => ({
        ...group,
        scenarios: group.scenarios.map((scenario) => ({ ...scenario, id: `${group.name}/${scenario.name}` })).filter(isChosen)
            .map((scenario) => ({ ...scenario, contenders: contendersOf(scenario) }))
    })).filter(({ scenarios }) => scenarios.length > 0)
}

/** Calls `save` with the scenarios of each batch, because a later batch may fail. */
async function runGroup ({ title: heading, start, scenarios }, save) {
    console.log(`\n${heading}`)
    const { target, stop } = await start()
    try {
        for (const batch of batches(scenarios)) {
            process.stdout.write(`  ${batch.map(({ name }) => name).join(", ")} ...`)
            const begun = performance.now(), results = await measure(batch, target, budget)
            save(batch.map(({ id, title, metrics }, at) => ({ id, title, metrics, results: results[at] })))
            console.log(` ${((performance.now() - begun) / 1000).toFixed(1)} s`)
        }
    }
    finally {
        await stop()
    }
}

function publish (...runs) {
    writePages(root, ...runs)
    console.log("wrote the figures of README.md, docs/performance.md and docs/internals/benchmarks.md")
}

if (options.from !== undefined) {
    const runs = options.from.map((saved) => JSON.parse(readFileSync(saved, "utf8")))
    publish(...runs)
    process.exit()
}

installPeers()
const folder = join(root, "benches/results"), file = join(folder, `${new Date().toISOString().replace(/[:.]/g, "-")}.json`)
mkdirSync(folder, { recursive: true })
const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"))
const run = { version, machine: machine(), ...budget, scenarios: [] }
console.log(run.machine)
const groups = await chosenGroups()
const writesPages = (isPublished || isStandbyTable || isFirstLockTable) && hasPeers && !quick && !profile && !options["no-docs"]
if (writesPages && positionals.length === 0 && !hasFsExt())
    throw new Error("the pages need fs-ext; install a C++ compiler, or pass --no-docs")
for (const group of groups)
    await runGroup(group, (scenarios) => {
        run.scenarios.push(...scenarios)
        writeFileSync(file, JSON.stringify(run, null, 4))
    })

console.log(`\n${table(run.scenarios.flatMap(cells), HEAD)}\n\nA ratio above 1 means that ipc-mutex is better.`)
if (profile)
    console.log(`\n${table(run.scenarios.flatMap(profileCells), PROFILE_HEAD)}`)

console.log(`\nevery lock was exclusive; ${file}`)

if (writesPages)
    publish(run)
if (isPublished && clone === resolve(root)) {
    // The rows of CPU time show their own range.
    const noisy = run.scenarios.filter(({ id }) => !id.startsWith("cpu/"))
        .filter(({ metrics: [ metric ], results }) => !(Math.abs(compare(metric, results).clone.ratio - 1) <= NOISE))
    console.log(noisy.length === 0 ? `every row is within ${NOISE} of 1` : `too noisy to publish: ${noisy.map(({ id }) => id).join(", ")}`)
    process.exitCode = noisy.length === 0 ? 0 : 1
}
// Whatever a peer has left open must not keep this alive.
process.exit()
