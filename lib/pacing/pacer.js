// @ts-check
"use strict"

/*
 * Limits how many tasks of a manager's jobs use the store at a time; `Kind` lists the tasks.
 * The application's locks use the same event loop, connection and server, and would otherwise wait behind a burst of these tasks.
 *
 * A task takes a slot before its first request. A distant server gets more slots.
 * Its round trip is estimated by the fastest read of the present burst, because a slower read may have waited in a queue.
 * See "Pacing" in docs/internals/schedules.md.
 */

const aborts = require("../core/aborts.js")
const timing = require("../host/timing.js")
const { REAL_TIME } = require("../host/clock.js")
const { Member, Members } = require("../host/members.js")
const { isOutage } = require("./attempts.js")
const { StaggeredClock } = require("./staggered-clock.js")
const { Turns } = require("./turns.js")

/** @typedef {"run" | "start" | "query" | "idle"} Kind a due run, a schedule's first read, a call such as `jobStatus()`, or a read with nothing due */
/** @typedef {() => void} Slot call it to free the slot. A further call does nothing */
/** @typedef {Member & { tick: number, start: (slot: Slot) => void, unlisten?: () => void }} Waiter */

/** The limit for a nearby server. Concurrent requests share a commit, so with fewer slots a database would spend most of a burst on many small commits. */
const MIN_SLOTS = 128
/**
 * The limit until the first task has ended or stalled. With more slots, the reads would queue up, and their delay would look like a distant server.
 * With fewer, a short program could exit before its schedules have registered their jobs in the store.
 */
const FIRST_SLOTS = 64
/** The limit is this many slots per millisecond of the round trip, if that exceeds `MIN_SLOTS`. A distant server needs more requests in flight. */
const SLOTS_PER_MILLISECOND = 10
/** A task of the kind "idle" gets a slot only while fewer than this many slots are taken. */
const IDLE_SLOTS = 2
/** The most slots, and the most reads of schedules at a time, including reads that have started without a slot. It is enough to fill the stores' batches. */
const MAX_READS = 1000
/** In milliseconds: how often deadlines are checked, and after how long without progress all tasks count as stalled. */
const CHECK_INTERVAL = 100, STALL = 1000

/** @type {Slot} */
const NO_SLOT = () => {}

/**
 * The time at which a run stops waiting and starts without a slot. Many runs may then start together and slow each other down.
 * So the wait sets five seconds of the slack aside, and takes only a quarter of the rest.
 * @param {number} now
 * @param {number} slack in how many milliseconds the run may be too late to start
 */
const deadlineOf = (now, slack) => now + (slack - 5000) / 4

/**
 * Deadlines are grouped into *ticks* of `CHECK_INTERVAL`. Returns the number of the tick that contains `time`.
 * @param {number} time of day
 */
const tickOf = (time) => Math.floor(time / CHECK_INTERVAL)

class Pacer {
    /** Limits how many schedules read their job's state at a time, with or without a slot. */
    reads = new Turns(MAX_READS)
    #clock
    #staggered = new StaggeredClock()
    #timeOfDay
    #floor = FIRST_SLOTS
    /** Whether the store has answered any read. */
    hasReachedStore = false
    /** In milliseconds. It is measured anew whenever no task has been running or waiting, because a failover can lead to a more distant server. */
    #fastestRead = Infinity
    /** @type {Set<Slot>} */
    #slots = new Set()
    /** @type {Record<Kind, Members>} */
    #waiters = { run: new Members(), start: new Members(), query: new Members(), idle: new Members() }
    /** The queues that get free slots in turn, so that a burst of one kind of task does not starve another. */
    #rotation = [ this.#waiters.run, this.#waiters.start, this.#waiters.query ]
    #waiterCount = 0
    /** @type {Map<number, Set<Waiter>>} by the tick of their deadline */
    #deadlines = new Map()
    /** No waiter's deadline lies in a tick before this one. */
    #firstTick = Infinity
    /** The calls of `#check()` since a task last took a slot or a read was answered. Elapsed time would mistake a blocked event loop for stalled tasks. */
    #quietChecks = 0
    #failedAt = -Infinity
    #isFillPlanned = false
    /** @type {any} */
    #timer

    /**
     * @param {import("../host/clock.js").Clock} clock the manager's
     * @param {() => number} timeOfDay
     */
    constructor (clock, timeOfDay) {
        this.#clock     = clock
        this.#timeOfDay = timeOfDay
    }

    /** @returns {import("../host/clock.js").Clock} for the sleeps of schedules */
    get clock () {
        return this.#isOff ? this.#clock : this.#staggered
    }

    /** Whether a read has met an outage within the last second. Tasks that were waiting for a slot sent nothing, and so have not seen the failure. */
    get hasJustFailed () {
        return !this.#isOff && timing.now() - this.#failedAt < STALL
    }

    /** Nothing is paced under a test's fake clock. A waiting task needs real turns of the event loop, and the fake time would run ahead meanwhile. */
    get #isOff () {
        return this.#clock !== REAL_TIME || timing.hasFakeTimers()
    }

    /**
     * Takes a slot. Never rejects.
     * @param {Kind} kind
     * @param {number} [deadline] the time of day at which the task starts without a slot
     * @param {AbortSignal} [signal] ends the wait without a slot. It must not have aborted yet
     * @returns {Slot | Promise<Slot>} a promise only if the task has to wait
     */
    enter (kind, deadline = Infinity, signal = undefined) {
        if (this.#isOff || deadline <= this.#timeOfDay())
            return NO_SLOT
        if (this.#waiterCount === 0 && this.#slots.size === 0)
            this.#fastestRead = Infinity
        if (this.#waiterCount === 0 && this.#slots.size < (kind === "idle" ? IDLE_SLOTS : this.#floor))
            return this.#takeSlot()
        return new Promise((start) => {
            /** @type {Waiter} */
            const waiter = Object.assign(new Member(), { tick: tickOf(deadline), start })
            this.#deadlines.set(waiter.tick, (this.#deadlines.get(waiter.tick) ?? new Set()).add(waiter))
            this.#firstTick = Math.min(this.#firstTick, waiter.tick)
            this.#waiters[kind].add(waiter)
            if (this.#waiterCount++ === 0)
                this.#planCheck()
            waiter.unlisten = signal && aborts.listen(signal, () => this.#start(waiter, NO_SLOT))
            this.#planFill()
        })
    }

    /**
     * Notes how long a read takes, or that it meets an outage. The connection must be open already, or its opening would count as round trip.
     * @template T
     * @param {Promise<T>} read
     */
    timed (read) {
        const begun = timing.now()
        read.then(() => {
            this.hasReachedStore = true
            this.#fastestRead = Math.min(this.#fastestRead, timing.now() - begun)
            this.#quietChecks = 0
        }, (error) => {
            if (isOutage(error))
                this.#failedAt = timing.now()
        })
        return read
    }

    #takeSlot () {
        const free = () => {
            this.#floor = MIN_SLOTS
            if (this.#slots.delete(free))
                this.#planFill()
        }
        this.#slots.add(free)
        this.#quietChecks = 0
        return free
    }

    /**
     * @param {Waiter} waiter
     * @param {Slot} slot
     */
    #start (waiter, slot) {
        const sameTick = this.#deadlines.get(waiter.tick)
        if (sameTick?.delete(waiter) && sameTick.size === 0)
            this.#deadlines.delete(waiter.tick)
        waiter.among.delete(waiter)
        waiter.unlisten?.()
        waiter.start(slot)
        if (--this.#waiterCount === 0)
            timing.clearTimeout(this.#timer)
    }

    /** Fills the slots in the next turn of the event loop. A store in memory answers within microtasks, so filling at once would block the loop. */
    #planFill () {
        if (this.#isFillPlanned || this.#waiterCount === 0)
            return
        this.#isFillPlanned = true
        timing.setImmediate(() => {
            this.#isFillPlanned = false
            this.#fill()
        })
    }

    #fill (hasStalled = false) {
        const { idle } = this.#waiters, isServing = this.#fastestRead < Infinity && !this.hasJustFailed && !hasStalled
        const limit = isServing ? Math.max(MIN_SLOTS, Math.min(SLOTS_PER_MILLISECOND * this.#fastestRead, MAX_READS)) : this.#floor
        while (this.#waiterCount > idle.size && this.#slots.size < limit) {
            const queue = /** @type {Members} */ (this.#rotation.shift())
            this.#rotation.push(queue)
            if (queue.size > 0)
                this.#start(queue.first, this.#takeSlot())
        }
        while (idle.size > 0 && this.#slots.size < IDLE_SLOTS)
            this.#start(idle.first, this.#takeSlot())
    }

    #planCheck () {
        this.#timer = timing.setTimeout(() => this.#check(), CHECK_INTERVAL)
    }

    /**
     * Starts the waiters that have reached their deadline. After a stall, frees all slots, so that a few blocked jobs do not block all others.
     * All waiting queries then start at once. In an outage they thus time out together, and not one group after another.
     */
    #check () {
        const now = tickOf(this.#timeOfDay()), passed = now - this.#firstTick + 1, { query } = this.#waiters
        this.#planCheck()
        // The system clock can jump by any number of ticks. So visit the ticks that have passed or those that have waiters, whichever are fewer.
        const ticks = passed > this.#deadlines.size ? this.#deadlines.keys() : Array.from({ length: passed }, (_, index) => this.#firstTick + index)
        for (const tick of ticks)
            if (tick <= now)
                this.#deadlines.get(tick)?.forEach((waiter) => this.#start(waiter, NO_SLOT))
        this.#firstTick = now + 1
        if (++this.#quietChecks * CHECK_INTERVAL < STALL)
            return
        while (query.size > 0)
            this.#start(query.first, NO_SLOT)
        this.#slots.clear()
        this.#floor = MIN_SLOTS
        this.#fill(true)
    }
}

module.exports = { NO_SLOT, Pacer, deadlineOf }
