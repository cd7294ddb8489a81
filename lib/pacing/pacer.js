// @ts-check
"use strict"

/*
 * Paces the bookkeeping of a manager's jobs. Locks share the event loop, the connection and the server with it, and would wait behind a burst.
 *
 * A task takes a slot before its first request. The number of slots follows the distance of the server, which is the fastest read of the present burst.
 * Slower reads change nothing.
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

/** With fewer slots, a database spends most of a burst on the commits of small batches. */
const MIN_SLOTS = 128
/** Until a task has ended or stalled. The queue of more would look like distance. With fewer, a short program could exit before it has stored its plans. */
const FIRST_SLOTS = 64
/** For each millisecond of a round trip. Without these, a burst on a distant server would spend its time waiting for answers. */
const SLOTS_PER_MILLISECOND = 10
/** An idle read starts only while fewer tasks are under way. */
const IDLE_SLOTS = 2
/** Enough to fill the stores' batches. This also bounds the schedules that have reached their deadline. */
const MAX_READS = 1000
/** In milliseconds: how often deadlines are checked, and after how long without progress all tasks count as stalled. */
const CHECK_INTERVAL = 100, STALL = 1000

/** @type {Slot} */
const NO_SLOT = () => {}

/**
 * Until when a run may wait for a slot. It keeps five seconds and three quarters of the rest, to get through an unpaced burst.
 * @param {number} now
 * @param {number} slack in how many milliseconds the run can expire
 */
const deadlineOf = (now, slack) => now + (slack - 5000) / 4

/** @param {number} time of day */
const tickOf = (time) => Math.floor(time / CHECK_INTERVAL)

class Pacer {
    /** A schedule reads the store in one of these turns. */
    reads = new Turns(MAX_READS)
    #clock
    #staggered = new StaggeredClock()
    #timeOfDay
    #floor = FIRST_SLOTS
    /** Whether the store has answered any read. */
    hasReachedStore = false
    /** In milliseconds, since the pacer was last empty. A failover can move the server. */
    #fastestRead = Infinity
    /** @type {Set<Slot>} */
    #slots = new Set()
    /** @type {Record<Kind, Members>} */
    #waiters = { run: new Members(), start: new Members(), query: new Members(), idle: new Members() }
    /** These take turns, so that a burst of one kind does not starve another. */
    #rotation = [ this.#waiters.run, this.#waiters.start, this.#waiters.query ]
    #waiterCount = 0
    /** @type {Map<number, Set<Waiter>>} by the tick of their deadline */
    #deadlines = new Map()
    /** No waiter has an earlier tick. */
    #firstTick = Infinity
    /** The checks since a task last took a slot or a read was answered. Unlike a time, this count ignores a blocked event loop. */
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
     * Notes the outcome of one read of an open store.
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
     * Starts the waiters that have reached their deadline. Stalled tasks lose their slots, so that a few blocked jobs do not block all.
     * Queries then start too, or an outage would add up their timeouts.
     */
    #check () {
        const now = tickOf(this.#timeOfDay()), passed = now - this.#firstTick + 1, { query } = this.#waiters
        this.#planCheck()
        // A step of the clock can pass any number of ticks.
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
