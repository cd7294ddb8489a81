// @ts-check
"use strict"

/*
 * Finds a hold() whose name lacks a manager's prefix. The hold may be meant for another manager, which the test has yet to create.
 * So the warning waits until the server closes, or until the process runs out of work.
 */

const { warn } = require("../messages.js")
const { SEMAPHORE, idOf, nameOf } = require("../names.js")

/** @typedef {import("../core/session.js").Session} Session */

/** @type {Set<MissedHolds>} those with a suspected hold. They share one listener, because Node.js warns of more than ten. */
const unreported = new Set()
const reportAll = () => unreported.forEach((each) => each.report())

/** @param {string} id of a lock or a semaphore */
const fullName = (id) => nameOf(id.replace(SEMAPHORE, ""))

/**
 * @param {Session} session
 * @returns {string | undefined} the id that its lock would have without the prefix; undefined if there is no prefix
 */
function unprefixedId ({ id, name }) {
    return fullName(id).length > name.length ? (id.startsWith(SEMAPHORE) ? SEMAPHORE : "") + idOf(name) : undefined
}

class MissedHolds {
    #models
    /** @type {Set<string>} the ids that hold() has asked for */
    #held = new Set()
    /** @type {Set<string>} the ids that managers and mutexes have asked for */
    #used = new Set()
    /** @type {Map<string, string>} by the id of a hold(), the prefixed id that was used during that hold */
    #suspects = new Map()

    /** @param {Set<{ session: Session }>} models the open ones of the server */
    constructor (models) {
        this.#models = models
    }

    /** @param {string} id */
    noteHold (id) {
        this.#held.add(id)
        const holder = this.#holders().find((session) => unprefixedId(session) === id)
        if (holder !== undefined)
            this.#suspect(id, holder.id)
    }

    /** @param {Session} session */
    noteUse (session) {
        this.#used.add(session.id)
        const id = unprefixedId(session)
        if (id !== undefined && this.#held.has(id) && this.#holders().some((holder) => holder.id === id))
            this.#suspect(id, session.id)
    }

    /** Warns of each suspected hold, unless a client has used its lock or the test has also held the prefixed name. */
    report () {
        for (const [ id, prefixedId ] of this.#suspects)
            if (!this.#used.has(id) && !this.#held.has(prefixedId)) {
                const [ given, meant ] = [ id, prefixedId ].map((each) => JSON.stringify(fullName(each)))
                warn(`hold(${given}) kept nobody out: give hold() the name with the manager's prefix, ${meant}`, "IPC_MUTEX_HOLD_PREFIX")
            }
        this.#suspects.clear()
        if (unreported.delete(this) && unreported.size === 0)
            process.off("beforeExit", reportAll)
    }

    #holders () {
        return [ ...this.#models ].map(({ session }) => session).filter(({ holds }) => holds.length > 0)
    }

    /**
     * @param {string} id
     * @param {string} prefixedId
     */
    #suspect (id, prefixedId) {
        this.#suspects.set(id, prefixedId)
        if (unreported.size === 0)
            process.on("beforeExit", reportAll)
        unreported.add(this)
    }
}

module.exports = { MissedHolds }
