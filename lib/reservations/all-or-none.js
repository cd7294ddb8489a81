// @ts-check
"use strict"

/*
 * The rules of `tryReserve()` for several names. A store writes one record at a time, so each name stays a reservation of its own, and a call that cannot
 * get all names undoes its writes. No lock is involved, which a killed caller would keep for its lease.
 *
 * All calls write their free names one by one, in the same order. So the first name that two calls share decides between them, and the loser has nothing
 * that the winner needs. The winner may still lose a later name to a third call. So each record names the `last` one of its call, and the loser asks again
 * until that is written. Two calls of one owner, as after a double click, also wait for each other. Otherwise one would renew a name that the other undoes.
 */

const aborts = require("../core/aborts.js")
const native = require("../addon/native.js")
const realm = require("../host/realm.js")
const rules = require("./rules.js")
const { codeOf, copy } = require("../errors.js")
const { REAL_TIME } = require("../host/clock.js")
const { nextPause } = require("../host/pause.js")
const { SETTLING } = require("./record.js")

/** @typedef {import("./record.js").State} State */
/** @typedef {import("./turn.js").Turn} Turn */

/** The pause before a call asks again, in milliseconds. It starts at `FIRST_PAUSE`, and doubles up to `LONGEST_PAUSE`. */
const FIRST_PAUSE = 5, LONGEST_PAUSE = 100
/**
 * For how many milliseconds a call waits for the outcome of other calls. This time and the pauses are real, because nobody advances a fake clock
 * for a call that is not meant to wait.
 */
const PATIENCE = 2 * SETTLING

/**
 * As `Promise.all()`, but rejects only when all promises have settled.
 * @template T
 * @param {Array<Promise<T>>} promises
 * @returns {Promise<T[]>}
 */
const allEnded = (promises) => realm.allSettled(promises).then(() => Promise.all(promises))

/**
 * Reserves a name that nobody has. Unlike `rules.take()`, it renews nothing.
 * @param {Turn} turn
 * @param {import("./record.js").Terms & { by: string }} terms
 */
async function add (turn, terms) {
    let state = turn.known?.state, swapped = false
    while (!state?.isLive && !swapped)
        ({ state, swapped } = await turn.swap(state, terms))
    // A repeated write may have found its own first attempt. The owner does not tell: it may have reserved or extended the name elsewhere meanwhile.
    const isNew = state?.by === terms.by
    return { state: /** @type {State} */ (state), isGranted: isNew, isNew }
}

/** One call of `tryReserve()` for several names. */
class AllOrNone {
    #turns
    #closing
    #ids
    #wanted

    /**
     * @param {{ turns: import("./turn.js").Turns, closing: AbortSignal }} host
     * @param {string[]} ids in the order of their names
     * @param {{ owner: string, ms: number }} wanted
     */
    constructor ({ turns, closing }, ids, wanted) {
        this.#turns   = turns
        this.#closing = closing
        this.#ids     = ids
        this.#wanted  = wanted
    }

    /** @returns {Promise<State[] | null>} null if another owner has one of the names */
    async run () {
        let end = REAL_TIME.now() + PATIENCE, twinToken
        for (let pause = FIRST_PAUSE; ; pause = nextPause(pause, LONGEST_PAUSE)) {
            this.#checkOpen()
            const isPatient = REAL_TIME.now() < end, outcome = await this.#attempt(isPatient)
            if (Array.isArray(outcome))
                return outcome
            if (outcome.owner !== this.#wanted.owner) {
                if (!isPatient || await this.#isSettled(outcome))
                    return null
            }
            // The owner's other call has written a further name, so it is alive.
            else if (outcome.token !== twinToken)
                [ end, twinToken ] = [ REAL_TIME.now() + PATIENCE, outcome.token ]
            await aborts.sleep(pause * (1 + Math.random()), this.#closing)
        }
    }

    /**
     * @param {boolean} isPatient whether to give way to an unfinished call of the same owner
     * @returns {Promise<State[] | State>} the states of all names, or the state that is in the way
     */
    async #attempt (isPatient) {
        // A call that cannot succeed writes nothing, and so is in nobody's way.
        const states = await allEnded(this.#ids.map((id) => this.#turns.run(id, rules.look))), live = states.filter((state) => state !== undefined)
        // A settled reservation ends the call at once, so it comes first.
        const foreign = live.filter(({ owner }) => owner !== this.#wanted.owner)
        if (foreign.length > 0)
            return foreign.find(({ last }) => last === undefined) ?? foreign[0]
        const settled = isPatient ? await allEnded(live.map((state) => this.#isSettled(state))) : []
        if (settled.includes(false))
            return live[settled.lastIndexOf(false)]
        /** @type {Map<string, State>} by id */
        const added = new Map()
        const outcome = await this.#write(states, added).catch(async (error) => {
            await this.#undo(added).catch(() => {})
            throw error
        })
        if (!Array.isArray(outcome))
            await this.#undo(added)
        return outcome
    }

    /**
     * @param {Array<State | undefined>} before undefined for a free name
     * @param {Map<string, State>} added gets the names that this call reserves anew
     * @returns {Promise<State[] | State>} the states of all names, or the state that is in the way
     */
    async #write (before, added) {
        const free = this.#ids.filter((_, at) => before[at] === undefined), last = free.at(-1), by = native.randomUuid()
        /** @type {(id: string, rule: (turn: Turn) => ReturnType<typeof rules.take>) => ReturnType<typeof rules.take>} */
        const write = async (id, rule) => {
            const result = await this.#turns.run(id, rule)
            if (result.isNew)
                added.set(id, result.state)
            return result
        }
        for (const id of free) {
            this.#checkOpen()
            const { state, isGranted } = await write(id, (turn) => add(turn, { ...this.#wanted, by, last: id === last ? undefined : last }))
            if (!isGranted)
                return state
        }
        // The names that the owner has already come last, so that a conflict leaves their ends as they were.
        const results = await allEnded(this.#ids.map(async (id) =>
            added.has(id) ? { state: /** @type {State} */ (added.get(id)), isGranted: true } : await write(id, (turn) => rules.take(turn, this.#wanted))))
        return results.find(({ isGranted }) => !isGranted)?.state ?? results.map(({ state }) => state)
    }

    /**
     * Makes one swap for each name. If the owner has renewed a name elsewhere meanwhile, the swap fails, and the owner keeps the name.
     * @param {Map<string, State>} added
     */
    #undo (added) {
        return allEnded(Array.from(added, ([ id, state ]) => this.#turns.run(id, (turn) => turn.swap(state, undefined))))
    }

    /**
     * Whether the call that has written a record will not undo it.
     * @param {State} state
     */
    async #isSettled ({ owner, last }) {
        try {
            return last === undefined || (await this.#turns.run(last, rules.look))?.owner === owner
        }
        catch (error) {
            // A user who is confined to a prefix may not read the other names of a call.
            if (codeOf(error) !== "ERR_AUTH")
                throw error
            return false
        }
    }

    #checkOpen () {
        if (this.#closing.aborted)
            throw copy(this.#closing.reason)
    }
}

module.exports = { AllOrNone, allEnded }
