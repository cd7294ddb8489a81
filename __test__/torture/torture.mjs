// One torture: clients at work, faults from a seeded schedule, and the judgement of what they believed.
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { now } from "../support/history.mjs"
import { randomness } from "../model/reference.mjs"
import { faultsOf, hitsServer, needsPlainText } from "./faults.mjs"
import { judge } from "./judge.mjs"
import { packetFaultsOf } from "./packet-faults.mjs"
import { World } from "./world.mjs"

export { targets } from "./world.mjs"

/** How long the clients have without a fault in between (milliseconds). */
const CALM = 1500

/** Faults that end a hold on the server before its time: until the news has come, its holder believes in it. */
const SUDDEN = new Set([ "sessions are terminated", "a lease is revoked", "the leader stands still", "a session is destroyed",
    "the server is killed and starts again with its data", "the pooler restarts", "a gateway restarts unseen" ])

/**
 * @param {object} settings
 * @param {string} settings.target one of `targets`
 * @param {number} settings.seed the same seed gives the same schedule of faults
 * @param {number} settings.minutes
 * @param {string} [settings.only] faults whose name contains this text; if there is none, there are no faults
 * @param {boolean} [settings.timed] whether the time that something takes is judged, which a machine that has other work may fail; true by default.
 *   Without it there are no faults either after which a hold ends before its holder can know
 * @param {number} [settings.longest] how long a pause may be (milliseconds)
 * @param {number} [settings.long] how many of the holds last longer than the `ttl` (0.05 by default)
 * @param {number} [settings.held] how many more locks each client holds all the time
 * @param {string} [settings.beside] the absolute path of another release's build, which half of the clients use
 * @param {boolean} [settings.packets] whether the clients run on hosts that lose real packets. Each fault of those then comes at least once
 * @param {boolean} [settings.hostList] whether each URL lists two addresses of the server
 * @param {boolean} [settings.volatile] whether Redis has a memory limit and the policy `volatile-lru`
 * @param {(line: string) => void} [settings.say]
 * @returns {Promise<{ violations: string[], counts: object, recovery: Map<string, number[]>, faults: Map<string, number>, folder: string }>}
 */
export async function torture ({
    target, seed, minutes, only = "", timed = true, longest = Infinity, long = 0.05, held = 0, tls, beside, packets, hostList, volatile, say = () => {}
}) {
    const draw = randomness(seed)
    const random = () => draw(1_000_000) / 1_000_000
    const faults = Object.entries((packets ? packetFaultsOf : faultsOf)(target, only)).filter(([ name ]) => timed || !SUDDEN.has(name))
        .filter(([ name ]) => !needsPlainText(name) || !tls)
    // Its import installs nftables.
    const Kind = packets ? (await import("./packet-world.mjs")).PacketWorld : World
    const world = new Kind(target, seed, { longest, isCalm: faults.length === 0, timed, long, tls, jumps: faults.some(([ name ]) => name.includes("clock")),
        fails: faults.some(([ name ]) => name.includes("replica")), divides: faults.some(([ name ]) => name.includes("cut off")),
        held, beside, hostList, volatile,
        elects: faults.some(([ name ]) => /leader|follower/.test(name)), fills: faults.some(([ name ]) => name.includes("disk")) })
    const injected = new Map()
    const schedule = []
    let kept = false
    /** The faults that have yet to come for the first time, before any comes again. */
    const due = packets ? [ ...faults ] : []
    try {
        await world.open()
        const end = performance.now() + minutes * 60_000
        while (performance.now() < end || due.length > 0) {
            await sleep(CALM * random())
            if (faults.length === 0)
                continue
            const [ name, fault ] = due.length > 0 ? due.splice(Math.floor(random() * due.length), 1)[0] : faults[Math.floor(random() * faults.length)]
            injected.set(name, (injected.get(name) ?? 0) + 1)
            say(name)
            const entry = { name, from: now(), to: undefined, isServers: hitsServer(target, name) }
            schedule.push(entry)
            world.touched = []
            Object.assign(entry, await fault(world, random))
            entry.to = now()
            // A cluster's workers, and the threads of one process, are concerned by what their process suffers.
            if (world.server !== undefined && !entry.isServers)
                entry.pids = world.touched
        }
        const stuck = await world.finish()
        const { lines, ...found } = world.read()
        const more = lines.filter(({ kind }) => kind === "fault").map(({ name, at, to }) => ({ name, from: BigInt(at), to: BigInt(to) }))
        const { violations, counts, recovery } = judge({ ...found, lines, schedule: [ ...schedule, ...more ], ttl: world.ttl, target, timed })
        violations.unshift(...stuck)
        kept = violations.length > 0
        if (kept)
            writeFileSync(join(world.folder, "faults.json"), JSON.stringify(schedule, (_, value) => typeof value === "bigint" ? String(value) : value, 1))
        return { violations, counts: { ...counts, ...world.counts }, recovery, faults: injected, folder: world.folder }
    }
    finally {
        await world.close({ keep: kept })
    }
}
