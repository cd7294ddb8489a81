"use strict"

/*
 * Calls for several names. On a server, all locks are requested at once. Up to eight free locks take one round trip on Redis and etcd, one or two on
 * Consul, and up to three with PostgreSQL's tokens. Fifty take up to 14 on Consul, and 5 on etcd with a password.
 *
 * A try can need eight round trips to give null, and seconds if another holder releases many of its locks one by one. A try that fails can still emit
 * `acquire` and `release`.
 */

const { inspect } = require("node:util")
const { together } = require("../../addon/together.js")
const aborts = require("../../core/aborts.js")
const errors = require("../../errors.js")
const { USE, check: checkLock, detached, holdOf, use } = require("../../lock.js")
const { withDeadline } = require("../../core/deadline.js")
const { extendHolds, startLimit } = require("../../core/hold-limit.js")
const notify = require("../../host/notify.js")
const { Withdrawal } = require("../../core/withdrawal.js")
const realm = require("../../host/realm.js")
const { REAL_TIME } = require("../../host/clock.js")
const { clearTimeout, setTimeout } = require("../../host/timing.js")

const ignore = () => {}

/** How long a call waits for the release of what it does not keep (milliseconds). As for one name, see `crates/runtime/src/registry.rs`. */
const LONGEST_GOODBYE = 1000
/** How often a try begins anew because others who try were in its way. */
const ROUNDS = 10
/** How often a try that is ahead asks again for the next lock: another call may have it for a moment, only to give it back. */
const ASKINGS = 4
/** How many names that tries have missed are remembered. */
const REMEMBERED = 1000
/** How many locks are tried at once after one had to be waited for. Each further wait gives them back; without one, four times as many follow. */
const AHEAD = 16

/** The names that tries have missed, oldest first. For all managers: a program may make a new one for each try. */
const missed = new Set()
const tagOf = (names) => (names.part ?? "") + names[0]

/** The holds of several names, as one. See index.d.ts. */
class LockSet {
    /** In the order in which they were taken. */
    #locks
    #controller
    #releasing
    /** Why the first hold ended that was lost or closed. */
    #loss
    /** The model's `lossEpoch()` when all holds were last verified. */
    #epoch
    /** Only for a set without locks: its manager's `Shutdown`, the `stops` of its call, and its own `Stopping`. */
    #shutdown
    #stops
    #stopper

    /**
     * @param {Array<{ names: string[], lock: object }>} taken
     * @param {import("../../input/call-options.js").Given} given
     * @param {import("../../connection/shutdown.js").Shutdown} [shutdown]
     */
    constructor (taken, given, shutdown) {
        this.#shutdown = shutdown
        this.#stops = given.stops
        this.#locks = taken.map(({ lock }) => lock)
        // Of a name's two keys, the larger token was drawn while both were held.
        const tokens = new Map()
        for (const { names, lock } of taken)
            for (const name of names)
                tokens.set(name, tokens.get(name) > lock.token ? tokens.get(name) : lock.token)
        this.names  = Object.freeze([ ...tokens.keys() ])
        this.tokens = given.token === false ? undefined : tokens
        this.mode   = given.shared ? "shared" : "exclusive"
        const onLoss = (reason) => {
            this.#loss ??= reason
            if (this.#controller !== undefined)
                notify.abort(this.#controller, reason)
            holdOf(this.#locks[0]).stopper?.abort(reason)
        }
        for (const lock of this.#locks)
            holdOf(lock).onLoss = onLoss
    }

    get signal () {
        this.#controller ??= new AbortController()
        const reason = this.#reason()
        return reason === undefined ? this.#controller.signal : notify.abortOnRead(this.#controller, reason)
    }

    /** That of the first lock, which the loss of any other aborts too. */
    get stopping () {
        if (this.#locks.length === 0) {
            if (this.#releasing === undefined)
                this.#stopper ??= new (require("../../core/stopping.js").Stopping)(this.#shutdown, undefined, undefined, this.#stops)
            return (this.#stopper ?? this).signal
        }
        const first = holdOf(this.#locks[0]), reason = this.#reason()
        if (reason !== undefined)
            first.stop(reason)
        return first.stopping
    }

    get aborted () {
        return this.signal.aborted
    }

    /** Why one of the holds is over. A batch asks before each record, so the holds are verified only when one may have been lost. */
    #reason () {
        if (this.#loss !== undefined || this.#locks.length === 0)
            return this.#loss
        const first = holdOf(this.#locks[0])
        // The model of a hold that has ended may be closed.
        if (!first.isHeld)
            return first.reason
        const epoch = first.session.model.lossEpoch()
        if (epoch !== this.#epoch) {
            this.#epoch = epoch
            this.#loss = this.#locks.map((lock) => holdOf(lock).reason).find((reason) => reason !== undefined)
        }
        return this.#loss
    }

    async extend (ms) {
        if (!(#locks in Object(this)))
            throw detached("extend")
        if (this.#locks.length === 0 && this.#releasing !== undefined)
            throw errors.released("an empty set")
        await extendHolds(this.#locks.map(holdOf), ms)
    }

    release () {
        if (!(#locks in Object(this)))
            throw detached("release")
        // The set's signal has told the holder for all of its locks. See `Hold.release()`.
        if (this.#controller?.signal.aborted)
            this.#locks.forEach((lock) => lock.signal)
        this.#stopper?.end()
        return this.#releasing ??= releaseAll(this.#locks)
    }

    [Symbol.asyncDispose] () {
        return this.release()
    }

    [USE] () {
        this.#locks.forEach(use)
    }

    /** @throws {Error} why the holder must not begin with its work, if one of the holds is over */
    static check (set) {
        // A subclass's handle.
        if (!(#locks in set))
            return checkLock(set)
        const reason = set.#reason()
        if (reason !== undefined)
            throw errors.retraced(reason)
    }

    /** @returns {Error | undefined} why one of the holds is over; undefined for a handle of a subclass */
    static reasonOf (set) {
        return #locks in set ? set.#reason() : undefined
    }

    /** @returns {import("../../core/hold.js").Hold | undefined} all holds of a set are released together */
    static firstHoldOf (set) {
        return #locks in set ? holdOf(set.#locks[0]) : undefined
    }

    [inspect.custom] (depth, options) {
        return `LockSet ${inspect({ names: this.names, mode: this.mode, tokens: this.tokens }, options)}`
    }
}

const { check, firstHoldOf, reasonOf } = LockSet
// As in lib/lock.js.
delete LockSet.check
delete LockSet.firstHoldOf
delete LockSet.reasonOf

/** Waits for all, whatever one of them says; then says that. A loss matters most. */
async function settled (promises) {
    const failed = (await realm.allSettled(promises)).filter(({ status }) => status === "rejected")
    if (failed.length > 0)
        throw (failed.find(({ reason }) => reason?.code === "ERR_LOCK_LOST") ?? failed[0]).reason
}

const releaseAll = (locks) => settled(together(() => locks.toReversed().map((lock) => lock.release())))

/** Releases what a call does not keep. Resolves when that is done or `patience` milliseconds are over; a silent server is asked on in the background. */
function giveBack (locks, patience = LONGEST_GOODBYE) {
    return new Promise((resolve) => {
        const timer = setTimeout(resolve, patience)
        releaseAll(locks).catch(ignore).then(() => {
            clearTimeout(timer)
            resolve()
        })
    })
}

/** Ends a call's wait for its other locks when this hold is lost, or if it has been. */
function withdrawOnLoss (hold, withdrawal) {
    const { reason } = hold
    if (reason === undefined)
        hold.onLoss = (loss) => notify.abort(withdrawal, loss)
    else
        withdrawal.abort(reason)
}

/** Whether a call starts again after this error. A thief does not: two thieves would rob each other forever. */
const startsAgain = (error, given) => errors.codeOf(error) === "ERR_LOCK_LOST" && !given?.steal

/**
 * Gives `withLock()` its `retake`, because a lock can also be lost between the end of `takeAll()` and the start of the function.
 * @param {() => Promise<LockSet>} acquire
 * @param {import("../../input/call-options.js").Given} given
 */
const retaking = (acquire, given) => (set) => startsAgain(reasonOf(set), given) ? giveBack([ set ]).then(acquire) : undefined

/** A call without names needs no coordinator. */
async function takeNone (given, shutdown) {
    if (given.signal?.aborted)
        throw aborts.reasonOf(given.signal)
    return new LockSet([], given, shutdown)
}

/**
 * Takes several locks: all, or none. Whoever waits for one of them holds only such as come before it in the order, so no two calls wait for each other.
 * If a lock is lost before the call has all, it releases the others and starts again.
 * @param {Array<string[]>} order see order.js
 * @param {import("../../input/call-options.js").Given} given for all together
 * @param {(names: string[], given: object) => Promise<object | null>} take one
 * @param {typeof take | Tries} [ahead] given where each question is an exchange with a server: tries one, unless `take` does that. Those that are not held yet
 *     are tried at once, and those behind one that is taken are given back
 * @param {object} [group] the call as deadlock/ knows it
 * @returns {Promise<LockSet | null>} null if one of them was not to be had
 */
async function takeAll (order, given, take, ahead, group, clock = REAL_TIME) {
    given = withDeadline(given, clock)
    // Aborts for the caller's reason, or because one of those that are held is lost while others are waited for.
    const withdrawal = new Withdrawal()
    const unlisten = given.signal === undefined ? ignore : aborts.listen(given.signal, (reason) => { withdrawal.abort(reason) })
    group?.began((error) => { withdrawal.abort(error) }, given.signal !== undefined)
    const taken = []
    /** The release of those that were free, but behind one that was not. */
    let released
    let width = order.length
    const lateness = () => Math.max(0, clock.now() - (given.deadline ?? Infinity))
    const giveUp = () => Promise.all([ released, giveBack(taken.map(({ lock }) => lock), LONGEST_GOODBYE - Math.min(lateness(), LONGEST_GOODBYE)) ])
    const keep = (lock) => {
        taken.push({ names: order[taken.length], lock })
        if (taken.length < order.length)
            withdrawOnLoss(holdOf(lock), withdrawal)
    }
    const ask = (call, names) => call(names, { ...given, signal: withdrawal, isAnnounced: true })
    // Async: one that throws must not leave those before it without anybody who hears of their failure.
    const attempt = async (names) => await ask(ahead instanceof Tries ? take : ahead, names)
    try {
        if (ahead instanceof Tries) {
            const locks = await ahead.all(order, attempt)
            if (locks === null)
                return null
            locks.forEach(keep)
        }
        while (taken.length < order.length) {
            if (ahead !== undefined && taken.length + 1 < order.length) {
                const { before, behind, failure } = await takeFree(together(() => order.slice(taken.length, taken.length + width).map(attempt)))
                released = behind.length === 0 ? undefined : giveBack(behind)
                before.forEach(keep)
                // A new request has no time left to learn the cause again.
                if (errors.codeOf(failure) === "ERR_TIMEOUT" && failure.cause !== undefined && failure.cause.condition !== "named")
                    throw failure
                const hasAll = before.length === width || taken.length === order.length
                width = hasAll ? 4 * width : AHEAD
                if (hasAll)
                    continue
            }
            const lock = await ask(take, order[taken.length])
            await released
            if (lock === null) {
                await giveUp()
                return null
            }
            keep(lock)
        }
        const set = new LockSet(taken, given)
        if (given.maxHold !== undefined)
            startLimit(taken.map(({ lock }) => holdOf(lock)), given.maxHold)
        check(set)
        // What ended one call may have let in another one under the same signal.
        if (withdrawal.aborted)
            throw withdrawal.reason
        group?.held(taken.map(({ lock }) => holdOf(lock)))
        return set
    }
    catch (error) {
        await giveUp()
        if (!startsAgain(error, given))
            throw error
        // The loss may be the reason of the caller's signal, as with the signal of an outer lock.
        if (given.signal?.aborted)
            throw aborts.reasonOf(given.signal)
        return await takeAll(order, given, take, ahead, group, clock)
    }
    finally {
        group?.settled()
        unlisten()
    }
}

/**
 * @param {Array<Promise<object | null>>} attempts
 * @returns {Promise<{ before: object[], behind: object[], failure?: Error }>} the locks that were free, before and behind the first that was not, and
 *     the error of that attempt
 */
async function takeFree (attempts) {
    const outcomes = await realm.allSettled(attempts)
    const locks = outcomes.map(({ value }) => value ?? null)
    const first = locks.indexOf(null)
    if (first < 0)
        return { before: locks, behind: [] }
    return { before: locks.slice(0, first), behind: locks.slice(first).filter((lock) => lock !== null), failure: outcomes[first].reason }
}

/**
 * Tries several locks at a server, where calls that do so in the same moment may each get a part. One of them must get all.
 *
 * So whoever has the first locks keeps them and asks again, while the others give back what they have. A call gives up only when it misses a lock while it
 * holds none: the last one to release finds its lock free, and begins anew. The next try begins with that lock too, so one that cannot succeed is in
 * nobody's way.
 */
class Tries {
    #missed

    constructor (remembered = missed) {
        this.#missed = remembered
    }

    /** @returns {Promise<object[] | null>} */
    async all (order, attempt) {
        for (let round = 0; round < ROUNDS; round++) {
            const locks = order.map(() => null)
            const held = () => locks.filter((lock) => lock !== null)
            const missing = await this.#fill(locks, order, attempt).catch(async (error) => {
                await giveBack(held())
                throw error
            })
            order.forEach((names) => this.#missed.delete(tagOf(names)))
            if (missing < 0)
                return locks
            if (this.#missed.add(tagOf(order[missing])).size > REMEMBERED)
                this.#missed.delete(this.#missed.values().next().value)
            if (held().length === 0)
                break
            await releaseAll(held()).catch(ignore)
        }
        return null
    }

    /** Puts what it gets into `locks`. @returns {Promise<number>} the index of the lock that was not to be had, or -1 */
    async #fill (locks, order, attempt) {
        const get = async (at) => locks[at] ??= await attempt(order[at])
        const suspect = order.findIndex((names) => this.#missed.has(tagOf(names)))
        if (suspect >= 0 && await get(suspect) === null)
            return suspect
        for (;;) {
            await settled(together(() => order.map((_, at) => get(at))))
            const missing = locks.indexOf(null)
            if (missing <= 0)
                return missing
            const behind = locks.slice(missing).filter((lock) => lock !== null)
            locks.fill(null, missing)
            await releaseAll(behind).catch(ignore)
            for (let askings = 1; await get(missing) === null; askings++)
                if (askings === ASKINGS)
                    return missing
        }
    }
}

module.exports = { Tries, check, firstHoldOf, retaking, takeAll, takeNone }
