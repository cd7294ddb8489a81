// Attacks on locks by clients at work and faults from a seeded schedule:
//   npm run torture [-- <target> ...] [--seed <number>] [--minutes <number>] [--fault <text>] [--long <share>] [--held <number>] [--quiet]
// A target is spm, mpm, lpm, redis, sentinel, cluster (of Redis), pgsql, pgbouncer, table (behind PgBouncer), mysql, mongodb, consul, etcd or kubernetes;
// all by default.
// `--minutes` is for each target (1 by default). `--fault` allows only
// faults whose name contains the text, none if there is no such fault. A violation prints what was believed, the seed that plays the schedule
// again, and the folder with the histories; the exit code is then 1. With `--held`, each client holds so many more locks all the time.
// With `--beside <folder>`, half of the clients use the build of another release in that folder.
// `--tls` and `--volatile` are for the target redis. With the latter, the policy is volatile-lru, so a server that is out of memory evicts the locks.
// With `--host-list`, for the target table, each URL lists two addresses of the server, so its clients watch for a fence.
// With `--packets`, clients and server run in network namespaces, and the faults drop real packets. That needs root, and is for redis, pgsql, table,
// mysql, etcd and consul.
//   npm run torture -- --limits [<target> ...]
// shows whether memory and descriptors level off, however many names, waiters, threads and grants a process sees.
//   npm run torture -- --lies [<server> ...] [--seed <number>] [--minutes <number>]
// shows whether a process outlasts servers that answer nonsense.
import { resolve } from "node:path"
import { parseArgs } from "node:util"
import { lies, liars } from "../__test__/torture/lies.mjs"
import { limits } from "../__test__/torture/limits.mjs"
import { packetFaultsOf, packetTargets } from "../__test__/torture/packet-faults.mjs"
import { targets, torture } from "../__test__/torture/torture.mjs"

const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
        seed: { type: "string" }, minutes: { type: "string", default: "1" }, fault: { type: "string" }, long: { type: "string" }, quiet: { type: "boolean" },
        limits: { type: "boolean" }, lies: { type: "boolean" },
        held: { type: "string", default: "0" }, tls: { type: "boolean" },
        beside: { type: "string" }, packets: { type: "boolean" }, "host-list": { type: "boolean" }, volatile: { type: "boolean" }
    }
})

/** Each vanished host keeps its address, and a network has 254. */
const LONGEST_WITH_PACKETS = 30

/** What `--packets` cannot do of that which the other arguments ask for, or undefined. */
function unsupportedWithPackets () {
    const other = [ "limits", "lies", "tls", "host-list", "volatile" ].find((option) => values[option])
    if (other !== undefined)
        return `cannot be combined with --${other}`
    if (Number(values.minutes) > LONGEST_WITH_PACKETS)
        return `runs for at most ${LONGEST_WITH_PACKETS} minutes`
    for (const target of positionals.length > 0 ? positionals : packetTargets) {
        if (!packetTargets.includes(target))
            return `has no target ${target}: expected ${packetTargets.join(", ")}`
        const named = (text) => Object.keys(packetFaultsOf(target, text))
        if (values.fault !== "none" && named(values.fault ?? "").length === 0)
            return `has no fault "${values.fault}" on ${target}: expected "none", or a part of "${named("").join("\", \"")}"`
    }
}

if (values.packets) {
    const unsupported = unsupportedWithPackets()
    if (unsupported !== undefined) {
        console.error(`--packets ${unsupported}`)
        process.exit(2)
    }
    const { onHosts } = await import("../__test__/support/hosts.mjs")
    if (onHosts.skip) {
        console.error(`left out: --packets ${onHosts.skip}`)
        process.exit(2)
    }
}
const possible = values.lies ? liars : values.tls || values.volatile ? [ "redis" ]
    : values["host-list"] ? [ "table" ] : values.packets ? packetTargets : targets
const chosen = positionals.length > 0 ? positionals : possible
const unknown = chosen.find((each) => !possible.includes(each))
if (unknown !== undefined) {
    console.error(`unknown target ${unknown}: expected ${possible.join(", ")}`)
    process.exit(2)
}
if (values.limits) {
    const found = []
    for (const target of chosen)
        found.push(...await limits(target, console.log))
    console.log(found.length > 0 ? `\ndid not level off:\n${found.join("\n")}` : "\nall level off")
    process.exit(found.length > 0 ? 1 : 0)
}
const seed = Number(values.seed ?? Math.floor(Math.random() * 2 ** 31))
if (values.lies) {
    const found = []
    for (const target of chosen)
        found.push(...await lies({ target, seed, minutes: Number(values.minutes), say: console.log }))
    console.log(found.length > 0 ? `\n${found.join("\n")}` : "\nevery call ended, and the truth worked afterwards")
    process.exit(found.length > 0 ? 1 : 0)
}
let failed = 0
for (const target of chosen) {
    const flags = [ "tls", "packets", "host-list", "volatile" ].filter((flag) => values[flag]).map((flag) => `--${flag}`)
    const run = [ target, ...flags, values.beside && `--beside ${values.beside}` ].filter(Boolean).join(" ")
    console.log(`\n${run}: seed ${seed}, ${values.minutes} min`)
    const say = values.quiet ? undefined : (line) => console.log(`    ${new Date().toISOString().slice(11, 23)} ${line}`)
    const { violations, counts, recovery, faults, folder } = await torture({
        target, seed, minutes: Number(values.minutes), only: values.fault, long: values.long && Number(values.long), held: Number(values.held),
        tls: values.tls, packets: values.packets, hostList: values["host-list"], volatile: values.volatile,
        beside: values.beside && resolve(values.beside), say
    })
    console.log(`  ${JSON.stringify(counts)}`)
    for (const [ name, count ] of faults) {
        const times = recovery.get(name) ?? []
        const again = times.length > 0 ? `; locks again after ${times[times.length >> 1]} ms, at most ${times.at(-1)} ms` : ""
        console.log(`  ${String(count).padStart(4)} x ${name}${again}`)
    }
    for (const violation of violations.slice(0, 10))
        console.log(`\nVIOLATION: ${violation}`)
    if (violations.length > 0) {
        failed++
        console.log(`\n${violations.length} violations; again: npm run torture -- ${run} --seed ${seed} --minutes ${values.minutes}; histories in ${folder}`)
    }
}
console.log(`\n${chosen.length - failed} passed, ${failed} failed`)
process.exitCode = failed > 0 ? 1 : 0
