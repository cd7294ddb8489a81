// @ts-check
"use strict"

/*
 * Implements the option `coalesce` of `withLock()`. Of a manager's concurrent calls for one name, the first is the *runner*: an ordinary call, with its
 * own function, options and asynchronous context. The others are *joiners*: they make no request, and get the runner's result or error.
 *
 * An outcome that may be partial, or that says something only about the runner, is not passed on. The oldest joiner then becomes the runner.
 * At a loss it does so at once, because the runner's function may hang.
 */

const { AsyncLocalStorage } = require("node:async_hooks")
const aborts = require("../core/aborts.js")
const { MutexError, codeOf, copy, timedOut } = require("../errors.js")
const { rejection } = require("../core/finished.js")
const { MAX_DELAY } = require("../input/limits.js")
const { optionsFor } = require("../input/unread-token.js")
const { holdOf, watchReads } = require("../lock.js")
const { wrongType, wrongValue } = require("../messages/argument-errors.js")

/** @typedef {import("../input/call-options.js").Given} Given */
/** @typedef {{ name: string, given: Given, fn: (lock: any) => any, rejectOnLoss: boolean | undefined }} Call */
/** @typedef {{ value: unknown } | { error: unknown, finished?: { value: unknown } }} Outcome */
/** @typedef {Set<(outcome: Outcome | undefined) => void>} Joiners oldest first. An outcome of undefined makes a joiner the runner */
/** @typedef {{ joiners: Joiners, lock?: import("../../index.js").Lock, isOver: boolean }} Runner `lock` is set when its function begins */

/** @type {AsyncLocalStorage<Runner[]>} the runners whose functions enclose the running code, of all managers */
const enclosing = new AsyncLocalStorage()

/**
 * For how many milliseconds a call from a runner's own context waits for that runner. It is not refused at once, because the runner may not await it,
 * and because a connection or queue that the runner has used runs the callbacks of unrelated callers in that context.
 */
const NESTED_WAIT = 10_000

/** A reader's or a thief's call cannot stand in for another call, and an interrupt would have to stop the runner that it joins. */
const EXCLUDED = [ "shared", "steal", "interrupt", "interruptible" ]

/**
 * Checks the arguments of a call whose option `coalesce` is neither undefined nor false.
 * @param {unknown} name
 * @param {Record<string, unknown>} options
 */
function checkCall (name, options) {
    if (options.coalesce !== true)
        throw wrongType("options.coalesce", "a boolean", options.coalesce)
    if (typeof name !== "string")
        throw wrongType("name", "a string", name, Array.isArray(name) ? "an array: \"options.coalesce\" needs one name" : undefined)
    const excluded = EXCLUDED.find((option) => options[option])
    if (excluded !== undefined)
        throw wrongValue(`"options.coalesce" cannot be combined with "options.${excluded}"`)
}

/**
 * Whether an error concerns only the runner: the limit of its wait, its place in another hold, or the loss of its lock.
 * @param {unknown} error
 * @param {Runner} runner
 * @param {Given} given
 */
function isRunnersOwn (error, { lock }, { timeout = Infinity }) {
    const code = codeOf(error)
    if (code === "ERR_LOCK_LOST")
        return true
    return lock === undefined && (code === "ERR_TIMEOUT" || code === "ERR_DEADLOCK" || code === "ERR_CONNECT" && timeout !== Infinity)
}

/**
 * Whether a result is a stream, an iterator or a `Response`. Callers who shared it would each get a part of its data.
 * @param {any} value
 */
function isReadOnce (value) {
    try {
        const isIterator = value?.[Symbol.iterator] !== undefined && typeof value.next === "function"
        return isIterator || value?.[Symbol.asyncIterator] !== undefined || value?.[Symbol.toStringTag] === "Response"
    }
    catch {
        // A proxy may refuse any property.
        return false
    }
}

/**
 * @param {unknown} error
 * @returns {Outcome}
 */
const failure = (error) => ({ error, finished: error instanceof MutexError ? Reflect.get(error, "finished") : undefined })

/** @param {string} name */
const waitsForItself = (name) =>
    new MutexError("ERR_DEADLOCK", `lock "${name}" is held by the caller, whose result this call has awaited for ${NESTED_WAIT} ms: use another name`)

class Coalescing {
    #setup
    #runLocked
    /** @type {Map<string, Joiners>} by name, while it has a runner */
    #joiners = new Map()

    /**
     * @param {import("./setup.js").Setup} setup
     * @param {(call: Call) => Promise<unknown>} runLocked an ordinary `withLock()`
     */
    constructor (setup, runLocked) {
        this.#setup     = setup
        this.#runLocked = runLocked
    }

    /** @param {Call} call */
    withLock (call) {
        const { shutdown } = this.#setup, joiners = this.#joiners.get(call.name)
        if (shutdown.isClosed)
            throw shutdown.error()
        if (joiners === undefined)
            return shutdown.work.during(() => this.#run(call, new Set()))
        // A call inside the runner's function may wait for itself.
        const outer = enclosing.getStore()?.find((runner) => runner.joiners === joiners && !runner.isOver)
        if (outer !== undefined && /** @type {{ isHeld?: boolean } | undefined} */ (holdOf(outer.lock))?.isHeld === false)
            return this.#runLocked(call)
        return shutdown.work.during(() => this.#join(call, joiners, outer))
    }

    /**
     * @param {Call} call
     * @param {Joiners} joiners
     * @param {number} [total] the caller's `timeout`, if that of `call` is only the time that is left of it
     */
    async #run (call, joiners, total) {
        const { name, given, fn } = call, { detector, place } = this.#setup, section = detector?.section(fn) ?? fn
        /** @type {Runner} */
        const runner = { joiners, isOver: false }
        /** @type {(() => AbortSignal | undefined) | undefined} gives the signal of the lock that the function has read, and so may have returned early at */
        let readSignal
        /** @param {Outcome} [outcome] */
        const end = (outcome) => {
            if (runner.isOver)
                return
            runner.isOver = true
            const mayBePartial = given.signal?.aborted || runner.lock?.signal.aborted || readSignal?.()?.aborted
            this.#pass(name, joiners, mayBePartial ? undefined : outcome)
        }
        /** @param {import("../../index.js").Lock} lock */
        const watched = (lock) => {
            runner.lock = lock
            aborts.listen(lock.signal, () => end())
            readSignal = watchReads(lock)
            return enclosing.run([ ...enclosing.getStore()?.filter(({ isOver }) => !isOver) ?? [], runner ], section, lock)
        }
        this.#joiners.set(name, joiners)
        try {
            const value = await this.#runLocked({ ...call, given: /** @type {Given} */ (optionsFor(given, fn, place.target)), fn: watched })
            end(isReadOnce(value) ? undefined : { value })
            return value
        }
        catch (error) {
            end(isRunnersOwn(error, runner, given) ? undefined : failure(error))
            const isShortened = total !== undefined && runner.lock === undefined && codeOf(error) === "ERR_TIMEOUT" && !given.signal?.aborted
            throw isShortened ? rejection(new MutexError("ERR_TIMEOUT", timedOut(name, total).message, /** @type {Error} */ (error).cause)) : error
        }
    }

    /**
     * @param {string} name
     * @param {Joiners} joiners
     * @param {Outcome | undefined} outcome for all joiners; undefined makes the oldest one the runner
     */
    #pass (name, joiners, outcome) {
        const [ oldest ] = joiners
        if (outcome === undefined && oldest !== undefined)
            return oldest(undefined)
        this.#joiners.delete(name)
        joiners.forEach((tell) => tell(outcome))
    }

    /**
     * @param {Call} call
     * @param {Joiners} joiners
     * @param {Runner | undefined} outer the runner, if the call comes from its context
     */
    async #join (call, joiners, outer) {
        const { clock } = this.#setup.place, { timeout = Infinity } = call.given, end = clock.now() + timeout, outcome = await this.#wait(call, joiners, outer)
        if (outcome === undefined)
            return await this.#run({ ...call, given: { ...call.given, timeout: Math.max(0, end - clock.now()) } }, joiners, timeout)
        if ("value" in outcome)
            return outcome.value
        // An error keeps `finished` only while one call has rejected with it.
        throw outcome.finished === undefined ? outcome.error : rejection(copy(outcome.error), outcome.finished)
    }

    /**
     * Waits for the runner's outcome, until the call's `timeout` or `signal`.
     * @param {Call} call
     * @param {Joiners} joiners
     * @param {Runner | undefined} outer
     * @returns {Promise<Outcome | undefined>}
     */
    #wait ({ name, given: { timeout = Infinity, signal } }, joiners, outer) {
        const { clock } = this.#setup.place
        return new Promise((resolve, reject) => {
            if (signal?.aborted)
                throw rejection(aborts.reasonOf(signal))
            const leave = () => {
                joiners.delete(tell)
                clock.clearTimeout(timer)
                clock.clearTimeout(nestedTimer)
                unlisten?.()
            }
            /** @param {Outcome | undefined} outcome */
            const tell = (outcome) => {
                leave()
                resolve(outcome)
            }
            /** @param {unknown} error */
            const fail = (error) => {
                leave()
                reject(rejection(error))
            }
            const expire = () => fail(new MutexError("ERR_TIMEOUT", `lock "${name}": the call that this one joined did not end within ${timeout} ms`))
            const unlisten = signal && aborts.listen(signal, fail), timer = timeout > MAX_DELAY ? undefined : clock.setTimeout(expire, timeout)
            const nestedTimer = outer && clock.setTimeout(() => outer.isOver || fail(waitsForItself(name)), NESTED_WAIT)
            joiners.add(tell)
        })
    }
}

module.exports = { Coalescing, checkCall }
