"use strict"

const { ChurnMap } = require("../host/churn-map.js")
const { Members } = require("../host/members.js")
const realm = require("../host/realm.js")
const { microtask } = require("../host/timing.js")

/** @typedef {import("../core/session.js").Session} Session */

/**
 * The sessions of a manager's names. There is one for each name that is used, and for the last ones that were; opening and closing them costs the
 * coordinator nothing, so a name that was used once leaves nothing behind.
 */
class SessionPool {
    #create
    #limit
    #slack
    /** By name. */
    #all = new ChurnMap()
    /** Those that nobody uses, longest unused first. */
    #spare = new Members()
    /** What closes of them. */
    #closing = new Set()
    #isTrimming = false

    /**
     * @param {(name: string, idle: (session: Session) => void) => Session} create opens one; it calls `idle` whenever its last user is gone
     * @param {number} limit how many that nobody uses at the moment stay open, for the next to use them
     * @param {number} slack how many more may gather before they are closed together
     */
    constructor (create, limit, slack) {
        this.#create = create
        this.#limit  = limit
        this.#slack  = slack
    }

    /**
     * @param {string} name
     * @returns {Session} for a request that is made now
     */
    of (name) {
        let session = this.#all.get(name)
        if (session === undefined) {
            session = this.#create(name, this.#rest)
            this.#all.set(name, session)
        }
        else
            this.#spare.delete(session)
        return session
    }

    /** @returns {Session | undefined} of a name that is used, or was of late */
    find (name) {
        return this.#all.get(name)
    }

    /** Whether a name has a session. An empty pool spares a new name its hash. */
    has (name) {
        return this.#all.size > 0 && this.#all.has(name)
    }

    /** @returns {number} how many calls wait for a name */
    waiting (name) {
        const session = this.#all.get(name)
        return session === undefined ? 0 : session.requests.size - session.tries
    }

    [Symbol.iterator] () {
        return this.#all.values()
    }

    #rest = (session) => {
        if (!session.isOpen)
            return
        // It may be there already, as a tracing subscriber that is told of the end can make a call that ends at once.
        this.#spare.delete(session)
        this.#spare.add(session)
        if (this.#spare.size > this.#limit + this.#slack && !this.#isTrimming) {
            this.#isTrimming = true
            microtask(this.#trim)
        }
    }

    #trim = () => {
        this.#isTrimming = false
        while (this.#spare.size > this.#limit) {
            const session = this.#spare.first
            this.#spare.delete(session)
            // Its last user may have left within the call of the next one, as a tracing subscriber can let it.
            if (session.isIdle)
                this.#close(session)
        }
    }

    #close (session) {
        this.#spare.delete(session)
        this.#all.delete(session.name)
        const closing = session.close()
        if (closing === undefined)
            return
        this.#closing.add(closing)
        const over = () => { this.#closing.delete(closing) }
        closing.then(over, over)
    }

    /** Withdraws all that is asked, and releases all that is held. */
    async close () {
        for (const session of [ ...this.#all.values() ])
            this.#close(session)
        const results = await realm.allSettled(this.#closing)
        const failed = results.find(({ status }) => status === "rejected")
        if (failed !== undefined)
            throw failed.reason
    }
}

module.exports = { SessionPool }
