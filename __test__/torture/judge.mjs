// The judgement of a torture: of the histories, of the register, of what clients wrote besides, of the bystander.
import { History, check, now } from "../support/history.mjs"
import { callsOf, judgeBookings } from "./bookings.mjs"
import { isAboutOthers, judgeRegister } from "./guarded.mjs"
import { endsExclusion, endsFencing, isHarmless } from "./faults.mjs"
import { PERMITS } from "./permits.mjs"

/** What clients write about the time that something took. */
const TIMES = new Set([ "slow", "lost" ])
const UNANNOUNCED = new Set([ "slow", "unexpected", "unhandled", "uncaught" ])

/** How long a lock may lie idle although somebody waits while nothing is wrong. */
const IDLE = 5
/**
 * How many grants of later requests a waiter may see that no fault concerns. Processes take turns on a server, and those who wait in one process line
 * up there, so it is none only where there is one process.
 */
const OVERTAKEN = 40
/** The longest that the server may take for a bystander's call. */
const SERVED = 5

/** What the register may see where tokens go back: one that two holders have, and a late write over a newer one. */
const UNFENCED = { repeated: "came to the register", overwritten: "an update is lost" }

/** How it may disturb a holder where exclusion ends, see guarded.mjs: it refuses the token, or has what another wrote meanwhile. */
const DISTURBED = { holdersRefused: "the register refuses", holdersOverwritten: "the register has" }

/** Faults after which the server may lack its last writes. */
const LOSES_MARKS = /without its data|that lags|failover/

/** How late a store may end a reservation (milliseconds). These two tell whole seconds, and other stores milliseconds. */
const LATENESS = { consul: 2000, kubernetes: 2000 }, ROUNDING = 5

const nanoseconds = (seconds) => BigInt(Math.round(seconds * 1e9))
const concerns = ({ pids }, owner) => pids === undefined || pids.includes(parseInt(owner))
const overlaps = ({ from, to = now() }, begin, end, grace) => begin <= to + grace && end >= from

/**
 * @param {object} found
 * @param {import("../support/history.mjs").History[]} found.histories
 * @param {object[]} found.lines what clients wrote besides
 * @param {unknown[][]} found.accesses the register's log
 * @param {{ from: bigint, to?: bigint, error?: Error }[]} found.calls the bystander's
 * @param {{ name: string, from: bigint, to?: bigint, isServers: boolean, pids?: number[] }[]} found.schedule the faults; `pids`
 *   of the clients that one concerns, if not all
 * @param {number} found.ttl
 * @param {string} found.target
 * @param {boolean} found.timed whether the time that something takes is judged
 * @returns {{ violations: string[], counts: object, recovery: Map<string, number[]> }} see `recoveries`
 */
export function judge ({ histories, lines, accesses, calls, schedule, ttl, target, timed }) {
    const register = judgeRegister(accesses)
    const served = calls.length
    const violations = []
    const grace = nanoseconds(ttl * 2 + 4)
    const count = (kind) => lines.filter((line) => line.kind === kind).length
    const exclusion = !schedule.some(({ name }) => endsExclusion(name))
    const fencing = !schedule.some(({ name }) => endsFencing(target, name))
    const events = merged(histories)
    for (const fault of schedule.filter(({ endsHolds }) => endsHolds))
        fault.revoked = heldDuring(events, fault)
    let counts = {}
    try {
        counts = check([ ...histories, revoked(events, schedule) ], { order: "none", tokens: fencing, pending: true, exclusion, permits: PERMITS })
    }
    catch (error) {
        violations.push(error.message)
    }
    const unfenced = Object.entries(fencing ? {} : UNFENCED).map(([ what, text ]) => [ what, register.violations.filter((each) => each.includes(text)) ])
    violations.push(...register.violations.filter((each) => !unfenced.some(([ , found ]) => found.includes(each))))
    for (const [ what, found ] of unfenced)
        register.counts[what] = found.length
    for (const [ what, text ] of exclusion ? [] : Object.entries(DISTURBED))
        register.counts[what] = lines.filter(({ message }) => message?.startsWith(text)).length
    // A holder whose lease was revoked by hand is fenced, also before it hears of that.
    const revokedTokens = new Set(schedule.flatMap(({ revoked: tokens = [] }) => tokens.map(String)))
    const harmful = schedule.filter(({ name }) => !isHarmless(name))
    for (const { kind, at, late, file, ...details } of lines) {
        if (!timed && (late !== undefined || TIMES.has(kind)))
            continue
        if (kind === "lost" && !harmful.some((fault) => concerns(fault, details.owner) && overlaps(fault, BigInt(at), BigInt(at), grace)))
            violations.push(`lost while nothing was wrong (${file}): ${JSON.stringify(details)}`)
        if (UNANNOUNCED.has(kind) && (exclusion && !revokedTokens.has(details.token) || !isAboutOthers(details.message)))
            violations.push(`${kind} on ${target}: ${JSON.stringify(details)}`)
    }
    const periods = lines.filter(({ kind }) => kind === "run").map(({ period }) => period).sort()
    const repeated = periods.filter((period, at) => period === periods[at - 1])
    if (!schedule.some(({ name }) => LOSES_MARKS.test(name)))
        violations.push(...repeated.map((period) => `once() ran the period ${period} twice`))
    Object.assign(counts, { terms: count("term"), runs: periods.length, repeatedRuns: repeated.length, expired: count("expired"), extended: count("extended") })
    Object.assign(counts, { unfenced: count("unfenced"), queried: count("queried"), lanedReaders: count("laned reader") })
    const bookings = judgeBookings(callsOf(lines), {
        isDurable: !schedule.some(({ name }) => LOSES_MARKS.test(name) || name.includes("clock")),
        lateness: timed ? (LATENESS[target] ?? 0) + ROUNDING : undefined
    })
    violations.push(...bookings.violations)
    Object.assign(counts, bookings.counts)
    if (timed) {
        const order = overtaken(events, schedule, ttl)
        // Behind a transaction pooler, waiters poll and have no order.
        violations.push(...idle(events, schedule, ttl), ...target === "pgbouncer" ? [] : order.violations, ...unserved(calls, schedule))
        counts.overtaken = order.most
    }
    counts = { ...counts, ...register.counts, late: count("late"), refused: count("refused"), fenced: count("fenced"), kept: count("kept"), served }
    return { violations, counts, recovery: recoveries(events, schedule) }
}

/** A fault names a hold by its token, or by its grant if it has none. */
const identityOf = (grant) => grant.token ?? grant

/** The identities of the holds that the clients of a fault had at any time while it lasted. */
function heldDuring (events, fault) {
    const holds = new Map()
    for (const event of events.filter(({ owner, at }) => concerns(fault, owner) && at <= fault.to)) {
        const { id, owner, kind, at } = event
        if (kind === "grant")
            holds.set(at < fault.from ? `${owner} ${id}` : `${owner} ${id} ${at}`, identityOf(event))
        else if (at < fault.from)
            holds.delete(`${owner} ${id}`)
    }
    return [ ...holds.values() ]
}

/** The holds that the server has ended unseen, as by a revocation by hand. They are over from its beginning, or right after their grant. */
function revoked (events, schedule) {
    const history = new History()
    const faults = new Map(schedule.flatMap(({ from, revoked: holds = [] }) => holds.map((identity) => [ identity, from ])))
    const holds = new Map()
    for (const event of events) {
        const { id, owner, kind, at } = event, from = faults.get(identityOf(event))
        const key = `${owner} ${id}`, hold = holds.get(key)
        holds.delete(key)
        if (kind === "grant" && from !== undefined)
            holds.set(key, { id, owner, at: from > at ? from : at + 1n })
        if (hold !== undefined && hold.at < at)
            history.lost(id, owner, hold)
    }
    for (const hold of holds.values())
        history.lost(hold.id, hold.owner, hold)
    return history
}

/** By the name of a fault: how long after the end of each a client that it concerned was granted a lock (milliseconds), the shortest first. */
function recoveries (events, schedule) {
    const found = new Map()
    for (const { name, to, pids } of schedule) {
        const next = events.find(({ kind, owner, at }) => kind === "grant" && at > to && concerns({ pids }, owner))
        if (next !== undefined)
            found.set(name, [ ...found.get(name) ?? [], Number((next.at - to) / 1_000_000n) ].sort((a, b) => a - b))
    }
    return found
}

/** All events, the first first. */
const merged = (histories) => histories.flatMap((history) => [ ...history.events() ]).sort((a, b) => a.at < b.at ? -1 : a.at > b.at ? 1 : 0)

/** Waiters that were left alone by all faults, and saw too many come later and be served; the most that one saw. */
function overtaken (events, schedule, ttl) {
    const found = []
    let most = 0
    const waiting = new Map()
    const touched = (owner, begin, end) => schedule.some((fault) => concerns(fault, owner) && overlaps(fault, begin, end, nanoseconds(ttl * 2 + 4)))
    for (const { id, owner, kind, attempt, at } of events) {
        const key = `${owner} ${id}`, asked = waiting.get(key)
        waiting.delete(key)
        if (kind === "ask")
            waiting.set(key, { id, owner, at, isTry: attempt === "try", later: 0 })
        if (kind !== "grant" || asked === undefined)
            continue
        for (const waiter of waiting.values())
            if (waiter.id === id && waiter.at < asked.at)
                waiter.later++
        if (asked.later <= most || asked.isTry || touched(owner, asked.at, at))
            continue
        most = asked.later
        if (most > OVERTAKEN)
            found.push(`${owner} waited ${(at - asked.at) / 1_000_000n} ms for lock "${id}" and was overtaken ${asked.later} times`)
    }
    return { violations: found, most }
}

/** Locks that nobody held although somebody waited, longer than the faults of the time explain. */
function idle (events, schedule, ttl) {
    const found = []
    const locks = new Map()
    for (const { id, owner, kind, attempt, at } of events)
        for (const [ name, lock ] of kind === "gone" ? locks : [ [ id, locks.get(id) ?? { holders: new Set(), waiters: new Set(), since: at } ] ]) {
            locks.set(name, lock)
            const isIdle = lock.holders.size === 0 && lock.waiters.size > 0
            if (isIdle && kind !== "ask") {
                const excuses = schedule.filter((fault) => overlaps(fault, lock.since, at, nanoseconds(ttl * 2 + 4)))
                const length = excuses.reduce((sum, { from, to = now() }) => sum + to - from, nanoseconds(IDLE + (excuses.length > 0 ? ttl * 3 : 0)))
                if (at - lock.since > length)
                    found.push(`lock "${name}" was held by nobody for ${(at - lock.since) / 1_000_000n} ms while ${[ ...lock.waiters ].join(", ")} waited`)
            }
            if (kind === "ask" && attempt === "wait")
                lock.waiters.add(owner)
            else {
                lock.waiters.delete(owner)
                lock.holders[kind === "grant" ? "add" : "delete"](owner)
            }
            if (!isIdle || kind !== "ask")
                lock.since = at
        }
    return found
}

/** Calls of the bystander that failed or took too long while the server was healthy. */
function unserved (calls, schedule) {
    const faults = schedule.filter(({ isServers }) => isServers)
    return calls.filter(({ from, to = now(), error }) => error !== undefined || to - from > nanoseconds(SERVED))
        .filter(({ from, to = now() }) => !faults.some((fault) => overlaps(fault, from, to, nanoseconds(SERVED))))
        .map(({ from, to = now(), error }) => `a bystander was not served: ${error?.message ?? `${(to - from) / 1_000_000n} ms`}`)
}
