// @ts-check
"use strict"

/*
 * Paces the bookkeeping of a manager's jobs. Locks share the event loop, the connection and the server with it, and would wait behind a burst.
 *
 * A task takes a slot before its first request. The number of slots follows the time that reads take: it grows while they are answered promptly,
 * and shrinks when they queue or fail. So a distant server gets many tasks at once, and a busy one gets few.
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
/** @typedef {Member & { deadline: number, start: (slot: Slot) => void, unlisten?: () => void }} Waiter */

/** With fewer slots, a database spends most of a burst on the commits of small batches. */
const MIN_SLOTS = 64, MAX_SLOTS = 2000
/** An idle read starts only while fewer tasks are under way. */
const IDLE_SLOTS = 2
/** Enough to fill the stores' batches. This also bounds the schedules that have reached their deadline. */
const MAX_READS = 1000
/** A read has queued if it takes this many milliseconds longer than two round trips. A batch may wait for the one before. */
const MAX_QUEUEING = 5
/** A prompt read adds a slot for each so many milliseconds of a round trip, up to `MAX_GROWTH`. */
const ROUND_TRIP_PER_SLOT = 8, MAX_GROWTH = 4
/** In milliseconds: how often deadlines are checked, and how long no task may end before all count as stalled. */
const CHECK_INTERVAL = 100, STALL = 1000

/** @type {Slot} */
const NO_SLOT = () => {}

/**
 * Until when a run may wait for a slot. It keeps five seconds and three quarters of the rest, to get through an unpaced burst.
 * @param {number} now
 * @param {number} slack in how many milliseconds the run can expire
 */
const deadlineOf = (now, slack) => now + (slack - 5000) / 4

class Pacer {
    /** A schedule reads the store in one of these turns. */
    reads = new Turns(MAX_READS)
    #clock
    #staggered = new StaggeredClock()
    #timeOfDay
    #limit = MIN_SLOTS
    /** The time of a read without a queue, in milliseconds. */
    #roundTrip = Infinity
    /** @type {Set<Slot>} */
    #slots = new Set()
    /** @type {Record<Kind, Members>} */
    #waiters = { run: new Members(), start: new Members(), query: new Members(), idle: new Members() }
    /** These take turns, so that a burst of one kind does not starve another. */
    #rotation = [ this.#waiters.run, this.#waiters.start, this.#waiters.query ]
    #waiterCount = 0
    /** The checks since a task last took a slot. Unlike a time, this count ignores a blocked event loop. */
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

    /** Whether a read has met an outage within the last second. A task that waited for its slot has not seen that itself. */
    get hasJustFailed () {
        return !this.#isOff && timing.now() - this.#failedAt < STALL
    }

    /** Whether the store has answered any read. */
    get hasReachedStore () {
        return this.#roundTrip < Infinity
    }

    /** A test's fake clock would run on while a task waits for a turn of the event loop. */
    get #isOff () {
        return this.#clock !== REAL_TIME || timing.hasFakeTimers()
    }

    /**
     * Takes a slot. Never rejects.
     * @param {Kind} kind
     * @param {number} [deadline] the time of day at which the task starts without a slot
     * @param {AbortSignal} [signal] also ends the wait; has not aborted yet
     * @returns {Slot | Promise<Slot>} a promise only if the task has to wait
     */
    enter (kind, deadline = Infinity, signal = undefined) {
        if (this.#isOff || deadline <= this.#timeOfDay())
            return NO_SLOT
        if (this.#waiterCount === 0 && this.#slots.size < (kind === "idle" ? IDLE_SLOTS : MIN_SLOTS))
            return this.#takeSlot()
        return new Promise((start) => {
            /** @type {Waiter} */
            const waiter = Object.assign(new Member(), { deadline, start })
            this.#waiters[kind].add(waiter)
            if (this.#waiterCount++ === 0)
                this.#planCheck()
            waiter.unlisten = signal && aborts.listen(signal, () => this.#start(waiter, NO_SLOT))
            this.#planFill()
        })
    }

    /**
     * Learns from one read of an open store.
     * @template T
     * @param {Promise<T>} read
     */
    timed (read) {
        const begun = timing.now()
        read.then(() => this.#adapt(timing.now() - begun), this.#onFailure)
        return read
    }

    /** @param {unknown} error */
    #onFailure = (error) => {
        if (!isOutage(error))
            return
        this.#limit    = MIN_SLOTS
        this.#failedAt = timing.now()
    }

    /** @param {number} duration of a read */
    #adapt (duration) {
        this.#roundTrip = Math.min(this.#roundTrip, duration)
        const hasQueued = duration > 2 * this.#roundTrip + MAX_QUEUEING
        if (hasQueued && this.#limit === MIN_SLOTS)
            // So few tasks cause no queue. The server has moved, or the application keeps it or the event loop busy.
            this.#roundTrip += (duration - this.#roundTrip) / 100
        else if (hasQueued)
            this.#limit = Math.max(MIN_SLOTS, this.#limit - 0.2)
        else if (this.#waiterCount > this.#waiters.idle.size) {
            this.#limit = Math.min(MAX_SLOTS, this.#limit + Math.min(this.#roundTrip / ROUND_TRIP_PER_SLOT, MAX_GROWTH))
            this.#planFill()
        }
    }

    #takeSlot () {
        const free = () => {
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
        waiter.among.delete(waiter)
        waiter.unlisten?.()
        waiter.start(slot)
        if (--this.#waiterCount === 0)
            timing.clearTimeout(this.#timer)
    }

    /** Waits for a turn of the event loop, because a store in memory answers within microtasks. */
    #planFill () {
        if (this.#isFillPlanned || this.#waiterCount === 0)
            return
        this.#isFillPlanned = true
        timing.setImmediate(() => {
            this.#isFillPlanned = false
            this.#fill()
        })
    }

    #fill () {
        const { idle } = this.#waiters
        while (this.#waiterCount > idle.size && this.#slots.size < this.#limit) {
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
     * Starts the waiters that have reached their deadline. Stalled tasks lose their slots, so that a few blocked jobs do not block all.
     * Queries then start too, or an outage would add up their timeouts.
     */
    #check () {
        const now = this.#timeOfDay(), hasStalled = ++this.#quietChecks * CHECK_INTERVAL >= STALL
        this.#planCheck()
        for (const [ kind, queue ] of Object.entries(this.#waiters))
            for (const waiter of [ ...queue ])
                if (waiter.deadline <= now || hasStalled && kind === "query")
                    this.#start(waiter, NO_SLOT)
        if (hasStalled) {
            this.#slots.clear()
            this.#limit = MIN_SLOTS
            this.#fill()
        }
    }
}

module.exports = { NO_SLOT, Pacer, deadlineOf }
