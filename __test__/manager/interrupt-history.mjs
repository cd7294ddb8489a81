// Plays a seeded history of interrupts under jitter and cuts, and judges it. All managers are in this process, so one counter orders all events.
// The seed fixes the plan, but not the timing. The checker uses only that order, so a slow machine cannot fail it.
import assert from "node:assert/strict"
import { AsyncLocalStorage } from "node:async_hooks"
import { subscribe, unsubscribe } from "node:diagnostics_channel"
import { setTimeout as sleep } from "node:timers/promises"
import { randomness } from "../model/reference.mjs"
import { atEnd } from "../support/ending.mjs"
import { aborted, deferred, fresh } from "../support/manager/world.mjs"
import { startProxy } from "../support/proxy.mjs"
import { waitFor } from "../support/waiting.mjs"

/**
 * One call for a name. The numbers are places in the order of events.
 * @typedef {object} Call
 * @property {"newest" | "queued" | "firm" | "plain" | "button"} kind a key of `OPTIONS`, or `interrupt()`
 * @property {number} member
 * @property {number} begun
 * @property {number} [arrived] by then, the store had its interrupt, or had answered its read
 * @property {number} [start] of its function
 * @property {number} [end] of its function
 * @property {number} [stopped] when it learned of an interrupt
 * @property {boolean} [isSettled]
 * @property {boolean} [isUnsent] it began and rejected within one cut of its member
 */

const OPTIONS = { newest: { interrupt: true }, queued: { interruptible: true }, firm: { interrupt: true, interruptible: false }, plain: {} }
const KINDS = [ "newest", "newest", "queued", "queued", "firm", "plain", "button" ]
const ROUNDS = 3, NAMES = 6, STEPS = 60
/** The longest delay of a relay, the longest pause between two steps, and the length of a brief function, in milliseconds. */
const JITTER = 12, PAUSE = 25, BRIEF = 30

const interrupts = ({ kind }) => kind === "newest" || kind === "firm" || kind === "button"
const isStoppable = ({ kind }) => kind === "newest" || kind === "queued"
/** The interrupts that must stop `call`, unless it ends first. */
const laterInterrupts = (calls, call) => isStoppable(call) ? calls.filter((other) => interrupts(other) && other.arrived && call.arrived < other.begun) : []

/**
 * Judges the calls of one name.
 * @param {Call[]} calls
 */
export function checkHistory (calls) {
    for (const call of calls) {
        const refuse = (isWrong, what) => assert.ok(!isWrong, `call ${calls.indexOf(call)} ${what}:\n${calls.map((each) => JSON.stringify(each)).join("\n")}`)
        // A manager stops its own calls at once, also by a call whose write never leaves.
        const mayHaveStopped = (other) => other !== call && interrupts(other) && other.begun < call.stopped && !(other.arrived < call.begun) &&
            (!other.isUnsent || other.member === call.member && call.begun < other.begun)
        refuse(calls.some(({ start, end }) => start < call.start && call.start < end), "began while another ran")
        refuse(call.stopped && !(isStoppable(call) && calls.some(mayHaveStopped)), "was stopped without a later interrupt")
        refuse(laterInterrupts(calls, call).some(({ start }) => start < call.start), "ran after the call that had interrupted it")
    }
}

/** Whether each open call has arrived, and none awaits its stop. A missed interrupt keeps this false. */
const isQuiet = (calls) => calls.every((call) => call.isSettled || call.arrived && laterInterrupts(calls, call).length === 0)

/** The calls of one round. Most interruptible functions run until they are stopped, or until `finish()`. */
class Round {
    /** @type {Map<string, Call[]>} */
    histories = new Map()
    #order = 0
    #current = new AsyncLocalStorage()
    #over = deferred()
    #results = []

    constructor () {
        subscribe("tracing:ipc-mutex:acquire:start", this.#noteArrival)
    }

    /** An interruptible call requests its lock only after the store has answered. */
    #noteArrival = () => {
        const call = this.#current.getStore()
        if (call !== undefined)
            call.arrived ??= ++this.#order
    }

    /** @returns {Promise<Call>} once the call has settled */
    make ({ locks, index }, name, kind, { isBrief = false, signal } = {}) {
        const call = { kind, member: index, begun: ++this.#order }
        const work = async ({ stopping }) => {
            call.start = ++this.#order
            await Promise.race([ aborted(stopping), isBrief || !isStoppable(call) ? sleep(BRIEF) : this.#over.promise ])
            if (stopping.aborted)
                throw stopping.reason
        }
        const timed = (lock) => work(lock).finally(() => { call.end = ++this.#order })
        const result = kind === "button"
            ? locks.interrupt(name).then(() => { call.arrived = ++this.#order })
            : this.#current.run(call, () => locks.withLock(name, { ...OPTIONS[kind], signal }, timed))
        const settled = result.catch((error) => {
            if (error.code === "ERR_INTERRUPTED")
                call.stopped = ++this.#order
            else if (error !== signal?.reason)
                call.error = error
        }).then(() => Object.assign(call, { isSettled: true }))
        this.histories.getOrInsert(name, []).push(call)
        this.#results.push(settled)
        return settled
    }

    async finish () {
        this.#over.resolve()
        const calls = await Promise.all(this.#results)
        unsubscribe("tracing:ipc-mutex:acquire:start", this.#noteArrival)
        assert.ifError(calls.find(({ error }) => error)?.error)
    }
}

/** Makes random calls while relays delay, lose replies and cut. The calls for `burst` all have `interrupt`, and none gives up. */
async function disturb (round, members, names, burst, random) {
    const pick = (list) => list[Math.floor(random() * list.length)]
    for (let step = 0; step < STEPS; step++) {
        const member = pick(members), { proxy } = member, name = pick(names), draw = random()
        if (draw < 0.1) {
            proxy.dropReplies()
            round.make(member, burst, "newest")
            await sleep(random() * PAUSE)
            await proxy.refuse()
            proxy.reset()
            member.isCut = true
        }
        else if (member.isCut && draw < 0.4) {
            // On a name of its own, because another call that has given up could explain any stop.
            const own = fresh(), stop = new AbortController(), ended = round.make(member, own, "newest", { signal: stop.signal })
            await sleep(random() * PAUSE)
            stop.abort()
            Object.assign(await ended, { isUnsent: member.dropsUnsent })
            round.make(pick(members), own, pick([ "queued", "newest" ]))
        }
        else if (member.isCut && draw < 0.7) {
            await proxy.pass()
            member.isCut = false
        }
        else if (draw < 0.2)
            round.make(member, burst, "newest")
        else {
            const kind = pick(KINDS), mayGiveUp = random() < 0.15, ms = Math.ceil(random() * 4 * PAUSE)
            round.make(member, name, kind, { isBrief: random() < 0.4, signal: mayGiveUp ? AbortSignal.timeout(ms) : undefined })
        }
        proxy.delay(random() ** 2 * JITTER)
        await sleep(random() ** 2 * PAUSE)
    }
    for (const member of members) {
        await member.proxy.pass()
        member.isCut = false
    }
}

/**
 * @param {import("node:test").TestContext} t
 * @param {{ server: object, url: (id: string, params: object, port: number) => string }} world its leases and timeouts must outlast the test
 * @param {Array<{ LockManager: Function, dropsUnsent: boolean }>} releases one for each member. 4.0.0 may still send the interrupt of a call that has ended
 * @param {number} seed
 */
export async function playInterrupts (t, world, releases, seed) {
    const below = randomness(seed), random = () => below(1000) / 1000, members = []
    for (const [ index, { LockManager, dropsUnsent } ] of releases.entries()) {
        const proxy = await startProxy(world.server), locks = new LockManager(world.url("", {}, proxy.port), { interruptInterval: 50 })
        atEnd(t, () => proxy.pass().then(() => locks.close()).finally(() => proxy.close()))
        await locks.withLock(fresh(), OPTIONS.newest, () => {})
        members.push({ index, locks, proxy, dropsUnsent, isCut: false })
    }
    for (let count = 0; count < ROUNDS; count++) {
        const round = new Round(), burst = fresh(), survivors = () => round.histories.get(burst).filter(({ isSettled }) => !isSettled).length
        try {
            round.make(members[0], burst, "newest")
            await disturb(round, members, Array.from({ length: NAMES }, () => fresh()), burst, random)
            const unquiet = () => [ ...round.histories.values() ].filter((calls) => !isQuiet(calls))
            await waitFor(() => unquiet().length === 0 && survivors() <= 1, { timeout: 100_000, what: () => `the stops of ${JSON.stringify(unquiet())}` })
            // A read follows its manager's writes for that name. So the first pass awaits each write, and the second shows it to each manager.
            for (let pass = 0; pass < 2; pass++)
                await Promise.all(members.flatMap(({ locks }) => [ ...round.histories.keys() ].map((name) => reread(locks, name))))
        }
        finally {
            await round.finish()
        }
        round.histories.forEach((calls) => checkHistory(calls))
        assert.equal(round.histories.get(burst).filter(({ stopped }) => !stopped).length, 1, "the survivors of a burst")
    }
}

/** Makes a manager read the record of a name. Whether the call gets the lock does not matter. */
const reread = (locks, name) => locks.withLock(name, { ...OPTIONS.queued, timeout: 0 }, () => {})
    .catch((error) => assert.match(error.code, /^ERR_(TIMEOUT|CONNECT|INTERRUPTED)$/))
