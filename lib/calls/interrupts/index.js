// @ts-check
"use strict"

/*
 * Implements `interrupt()`, and the options `interrupt` and `interruptible`.
 *
 * An interrupt rewrites a record beside the name's lock (record.js). An interruptible call notes the record's token when it arrives, and is interrupted
 * once it sees a larger one (watcher.js). So the store orders the calls, an interrupt concerns only those before it, and a killed caller leaves nothing
 * that could stop a later call. The lock alone excludes: a missed interrupt gives no second holder. enclosing.js ends a call's wait for its own caller.
 */

const aborts = require("../../core/aborts.js")
const realm = require("../../host/realm.js")
const { timeLeft, withDeadline } = require("../../core/deadline.js")
const { withWarning } = require("../../diagnostics/long-hold.js")
const { MutexError, codeOf, retraced } = require("../../errors.js")
const { checkName } = require("../../input/limits.js")
const { INTERRUPT } = require("../../input/names.js")
const { check, holdOf } = require("../../lock.js")
const { claimFrame, limitNested } = require("./enclosing.js")
const { interruption, readToken } = require("./record.js")
const { Watcher } = require("./watcher.js")

/** @typedef {import("../../reservations/turn.js").Turn} Turn */
/** @typedef {import("../../input/call-options.js").Given} Given */

/**
 * The records among the reservations.
 * @typedef {object} Records
 * @property {<T>(id: string, call: (turn: Turn) => Promise<T>) => Promise<T>} run runs `call` after the manager's earlier calls for this record
 * @property {<T>(id: string, call: (turn: Turn) => Promise<T>) => Promise<T>} poll runs `call` beside those calls, and retries none of its reads
 * @property {() => boolean} hasCheapReads whether concurrent reads share a request, by the store's last answer
 * @property {(name: string, timeout: number | undefined, expiry: string) => import("../../reservations/wait.js").Wait} wait
 */

/**
 * What must learn of a call's hold: its frame if it is a `withLock()`, and the report to `detectDeadlocks`.
 * @typedef {object} Trackers
 * @property {import("./enclosing.js").Frame | undefined} frame
 * @property {ReturnType<NonNullable<import("../../manager/setup.js").Setup["detector"]>["group"]> | undefined} group
 */

/** The defaults of the option `interruptInterval`, in milliseconds. */
const INTERVAL = 200, INTERVAL_OF_COSTLY_READS = 1000

/**
 * Counts a call until `step` has ended.
 * @param {Map<string, number>} counts
 * @param {string} id
 * @param {Promise<unknown>} step
 */
async function counted (counts, id, step) {
    counts.set(id, (counts.get(id) ?? 0) + 1)
    try {
        await step
    }
    finally {
        const left = /** @type {number} */ (counts.get(id)) - 1
        if (left === 0)
            counts.delete(id)
        else
            counts.set(id, left)
    }
}

class Interrupts {
    #setup
    #connection
    #records
    #watcher
    /** @type {Map<string, number>} by the record's id, how many calls wait for the record, and have yet to request their lock */
    #arriving = new Map()
    /**
     * @type {Map<string, number>} how many of those calls have `interrupt`. A write that has begun goes on while any of them waits, even if its own call
     *     has ended. Otherwise, of calls that follow each other within a round trip, each would end the one before it, and none would ever write
     */
    #interrupting = new Map()

    /**
     * @param {import("../../manager/setup.js").Setup} setup
     * @param {import("../../connection/connection.js").Connection} connection the manager's
     * @param {Records} records
     */
    constructor (setup, connection, records) {
        const { interruptInterval = setup.place.target.hasCostlyReads ? INTERVAL_OF_COSTLY_READS : INTERVAL } = setup.options
        this.#setup      = setup
        this.#connection = connection
        this.#records    = records
        this.#watcher    = new Watcher(setup, interruptInterval, (id) => records.poll(id, readToken), records.hasCheapReads)
    }

    /** @param {string} name */
    async interrupt (name) {
        const { id } = this.#recordOf(name)
        this.#watcher.stop(id)
        try {
            await this.#setup.shutdown.work.during(() => this.#records.run(id, interruption()))
        }
        catch (error) {
            throw retraced(error)
        }
    }

    /**
     * @param {string} name
     * @param {Given} given
     * @param {boolean} isTry
     * @returns {Promise<object | null>} the lock; null if a try finds it busy
     * @throws {Error} if the call is refused before it begins
     */
    lock (name, given, isTry) {
        const { options: { maxPending, warnAfter }, detector, errors, shutdown } = this.#setup, { id, url } = this.#recordOf(name), frame = claimFrame(url)
        // A holder reads its record before it begins. That needs a session of the pool, which such holders could fill for good.
        if (given.interruptible && (this.#setup.place.target.maxHolds ?? Infinity) < Infinity)
            throw new MutexError("ERR_SERVER", `lock "${name}" cannot be interruptible: interrupts do not work with pooler=transaction; see postgres+table://`)
        if (given.signal?.aborted)
            throw aborts.reasonOf(given.signal)
        // The lock's queue does not count these calls yet, and in an outage they would pile up. If the newest call wins, it replaces them.
        const arriving = this.#arriving.get(id) ?? 0
        if (arriving >= maxPending && !isTry && !(given.interrupt && given.interruptible))
            throw errors.queueFull(name, arriving)
        // The deadlock detector must follow the caller's promise, and not the request that the package awaits. It does so for a group.
        const group = detector?.group(), options = withDeadline(withWarning(given, warnAfter), this.#setup.place.clock)
        const call = () => shutdown.work.during(() => this.#lock(name, { id, url }, options, { frame, group }, isTry))
        if (group === undefined)
            return call()
        this.#connection.connect()
        const isPatient = !isTry && (given.timeout === undefined || given.timeout === this.#setup.options.timeout)
        return group.run(call, new Set(isPatient ? [ url ] : []), false)
    }

    /**
     * @param {string} name
     * @param {{ id: string, url: string }} record
     * @param {Given} given
     * @param {Trackers} trackers
     * @param {boolean} isTry
     */
    async #lock (name, { id, url }, given, { frame, group }, isTry) {
        const { place: { clock }, shutdown } = this.#setup, { timeout, interrupt, interruptible } = given, watcher = this.#watcher
        const precedesShutdown = shutdown.isServing, waiting = new realm.AbortController()
        /** @type {any} */
        let lock
        /** @type {Error | undefined} */
        let interrupted
        /** Ends the wait, or tells the holder. */
        let tell = (/** @type {Error} */ reason) => waiting.abort(reason)
        /** @type {import("./watcher.js").Call} */
        const call = { stop: () => tell(interrupted = new MutexError("ERR_INTERRUPTED", `a later call has interrupted this call for lock "${name}"`)) }
        /**
         * Like a request for a lock, a step outlasts an outage, and obeys the call's timeout and signal. The step of a try fails after `connect_timeout`.
         * @param {(turn: Turn) => Promise<unknown>} attempt
         */
        const step = (attempt) => {
            if (isTry)
                return this.#records.run(id, attempt)
            const wait = this.#records.wait(name, timeLeft(given, clock), `lock "${name}" was not acquired within ${timeout} ms`)
            const unlessEnded = async (/** @type {Turn} */ turn) => wait.isOver || await attempt(turn)
            return wait.run(() => this.#records.run(id, unlessEnded).then(() => wait.grant(/** @type {any} */ (undefined))), waiting.signal)
        }
        const write = interrupt ? interruption(() => this.#interrupting.has(id)) : undefined, leave = () => watcher.delete(id, call)
        const unlisten = given.signal && aborts.listen(given.signal, (reason) => waiting.abort(reason))
        const endLimit = interrupt ? limitNested(url, name, clock, (error) => waiting.abort(error)) : undefined
        if (interrupt)
            watcher.stop(id)
        if (interruptible)
            watcher.add(id, call)
        group?.began((error) => waiting.abort(error), given.signal !== undefined, timeout !== undefined)
        try {
            const arrival = step(async (turn) => {
                const written = await write?.(turn)
                if (interrupt && written === undefined)
                    return
                const latest = written?.latest ?? await readToken(turn)
                watcher.arrived(id, call, written?.own ?? latest)
                watcher.saw(id, latest)
            })
            await counted(this.#arriving, id, interrupt ? counted(this.#interrupting, id, arrival) : arrival)
            const request = () => this.#connection.request(name, isTry ? "TRY_LOCK" : "LOCK", { ...given, signal: waiting.signal })
            const answer = group === undefined ? request() : group.ask(request)
            if (precedesShutdown)
                this.#connection.countForShutdown(answer)
            lock = await answer
            if (lock === null) {
                leave()
                return null
            }
            // The lock may have come before the next poll. Without this read, an interrupted call could run after the one that interrupted it.
            if (interruptible)
                await step(async (turn) => watcher.saw(id, await readToken(turn)))
            waiting.signal.throwIfAborted()
            check(lock)
            const hold = /** @type {import("../../core/hold.js").Hold} */ (holdOf(lock))
            tell = (reason) => hold.stop(reason)
            hold.watchEnd(leave)
            group?.held([ hold ])
            if (frame !== undefined)
                frame.hold = hold
            return lock
        }
        catch (error) {
            leave()
            await lock?.release().catch(() => {})
            throw error === interrupted ? retraced(error) : codeOf(error) === "ERR_TIMEOUT" && group?.deadlock || error
        }
        finally {
            group?.settled()
            unlisten?.()
            endLimit?.()
        }
    }

    /**
     * @param {string} name
     * @returns {{ id: string, url: string }} the id of the name's record, and the URL of its lock
     */
    #recordOf (name) {
        const { place, shutdown } = this.#setup
        if (shutdown.isClosed)
            throw shutdown.error()
        const { id, url } = place.lockOf(name)
        checkName(url + INTERRUPT)
        return { id: id + INTERRUPT, url }
    }
}

module.exports = { Interrupts }
