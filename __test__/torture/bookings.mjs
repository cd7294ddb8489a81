// The judgement of reservations, from the lines of booker.mjs. All times are nanoseconds of the machine's monotonic clock.

/**
 * @typedef {object} Call
 * @property {"take" | "repeat" | "extend" | "release" | "adopt" | "look"} call "adopt" finds an owner that was passed on, "look" finds any
 * @property {string} name
 * @property {string} by the flow, which begins with its process id
 * @property {string} [owner] all but "look" have one
 * @property {number} [ms] the length that a call writes; 0 for a release
 * @property {bigint} [token] of the handle that is extended or released
 * @property {bigint} asked
 * @property {bigint} [answered] missing if the call failed, or its process died
 * @property {{ owner: string, token: bigint, until: bigint }} [found] `until` is the handle's `expires`
 */

const nanoseconds = (ms) => BigInt(ms) * 1_000_000n
/** How long after its start a call without an answer may still write. */
const UNANSWERED = nanoseconds(30_000)

const sortedBy = (list, time) => [ ...list ].sort((a, b) => Number(time(a) - time(b)))
const earliest = (times) => times.reduce((a, b) => a < b ? a : b)
const latest = (times) => times.reduce((a, b) => a > b ? a : b)
const describe = ({ owner, token }) => `${owner || "a stand-in"} (token ${token})`

function groupBy (list, key) {
    const groups = new Map()
    for (const each of list)
        (groups.get(key(each)) ?? groups.set(key(each), []).get(key(each))).push(each)
    return groups
}

/** @returns {Call[]} */
export function callsOf (lines) {
    const calls = new Map()
    for (const { kind, file, number, at, token, found, ...details } of lines)
        if (kind === "booking")
            calls.set(`${file} ${number}`, { ...details, token: token && BigInt(token), asked: BigInt(at) })
        else if (kind === "booked")
            Object.assign(calls.get(`${file} ${number}`), {
                answered: BigInt(at), found: found ? { owner: found.owner, token: BigInt(found.token), until: BigInt(found.until) } : undefined
            })
    return [ ...calls.values() ]
}

/**
 * @param {Call[]} calls
 * @param {object} promised
 * @param {boolean} promised.isDurable whether the store kept its writes and its time. Otherwise, only the tokens of new reservations are judged
 * @param {number} [promised.lateness] how late the store may end a reservation (milliseconds). Without it, ends are not judged
 * @returns {{ violations: string[], counts: object }}
 */
export function judgeBookings (calls, { isDurable, lateness }) {
    const violations = []
    for (const [ name, all ] of groupBy(sortedBy(calls, ({ asked }) => asked), (call) => call.name)) {
        const writes = groupBy(all.filter(({ ms }) => ms !== undefined), ({ owner }) => owner)
        const found = isDurable
            ? [ ...overlaps(all, writes), ...oldTokens(all), ...lateness === undefined ? [] : overstays(all, writes, nanoseconds(lateness)) ]
            : [ ...oldTokens(all.filter(({ call }) => call === "take")) ]
        violations.push(...found.map((text) => `reservation "${name}" ${text}`))
    }
    const answered = (kind) => calls.filter(({ call, answered }) => call === kind && answered !== undefined)
    const byOthers = (kind) => answered(kind).filter(({ by, owner }) => parseInt(by) !== parseInt(owner)).length
    const counts = {
        reserved: answered("take").filter(({ found }) => found).length,
        denied: answered("take").filter(({ found }) => !found).length,
        unanswered: calls.filter((call) => call.answered === undefined).length,
        extendedByOthers: byOthers("extend"),
        releasedByOthers: byOthers("release")
    }
    return { violations, counts }
}

/** An owner believes from an answer until its `expires`, or until the end that a later call asks for. Meanwhile, nobody gets or sees anything else. */
function* overlaps (calls, writes) {
    const beliefs = calls.filter(({ call, found }) => call !== "look" && found).map(({ answered, found }) => {
        const later = writes.get(found.owner).filter(({ asked }) => asked > answered)
        return { ...found, from: answered, until: earliest([ found.until, ...later.map(({ asked, ms }) => asked + nanoseconds(ms)) ]) }
    }).filter(({ from, until }) => from < until)
    const looks = calls.filter(({ call, answered }) => call === "look" && answered !== undefined).map((look) => ({ from: look.asked, look }))
    let last = { until: 0n, token: 0n }
    for (const next of sortedBy([ ...beliefs, ...looks ], ({ from }) => from)) {
        const { look } = next
        if (look !== undefined) {
            if (look.answered < last.until && look.found?.token !== last.token)
                yield `was seen ${look.found ? `with ${describe(look.found)}` : "free"} while ${describe(last)} had it`
            continue
        }
        if (next.from < last.until && next.token !== last.token)
            yield `had two owners for ${earliest([ last.until, next.until ]) - next.from} ns: ${describe(last)} and ${describe(next)}`
        else if (next.token < last.token)
            yield `went back from ${describe(last)} to ${describe(next)}`
        if (next.until > last.until)
            last = next
    }
}

/** A call finds no smaller token than any call that had ended before it. A token has one owner. */
function* oldTokens (calls) {
    const finds = calls.filter(({ found }) => found), ended = sortedBy(finds, ({ answered }) => answered)
    let largest = { token: -1n }, at = 0
    for (const { asked, found } of finds) {
        for (; ended[at].answered < asked; at++)
            largest = ended[at].found.token > largest.token ? ended[at].found : largest
        if (found.token < largest.token || found.token === largest.token && found.owner !== largest.owner)
            yield `went back from ${describe(largest)} to ${describe(found)}`
    }
}

/** A reservation that a refused caller finds has not been released, and is no older than the `ms` of its last write. */
function* overstays (calls, writes, lateness) {
    const sights = groupBy(calls.filter(({ found }) => found), ({ found }) => found.token)
    const firstSight = ({ token }) => earliest(sights.get(token).map((sight) => sight.answered))
    const longest = (list) => nanoseconds(list.reduce((most, { ms = 0 }) => Math.max(most, ms), 0))
    const endOfOwner = ({ answered, found }) => {
        const before = writes.get(found.owner).filter((write) => write.asked < answered), last = before.at(-1)
        const settled = last.answered ?? last.asked + UNANSWERED
        // A request can arrive after its call has ended. Its reservation has a token that the call never saw, and counts from its first sight.
        return last.answered !== undefined && (last.found?.token ?? last.token) === found.token
            ? settled + (last.call === "release" ? 0n : nanoseconds(last.ms) + lateness)
            : latest([ settled, firstSight(found) ]) + longest(before) + lateness
    }
    // A stand-in has the empty owner, which has written nothing. `overlaps` reports it.
    for (const look of calls.filter((each) => each.call === "look" && each.found?.owner)) {
        const { asked, found } = look, end = endOfOwner(look)
        if (asked > end)
            yield `was blocked by ${describe(found)} ${(asked - end) / 1_000_000n} ms after its end`
    }
}
