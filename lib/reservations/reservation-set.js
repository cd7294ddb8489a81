// @ts-check
"use strict"

const { inspect } = require("node:util")
const realm = require("../host/realm.js")
const { codeOf } = require("../errors.js")
const { allEnded } = require("./all-or-none.js")

/** @typedef {import("../../index.js").ReservationSet} Declared */

/**
 * The handle of the reservations of several names; index.d.ts documents it.
 * @implements {Declared}
 */
class ReservationSet {
    #members

    /**
     * @param {string} owner
     * @param {Array<import("../../index.js").Reservation>} members
     */
    constructor (owner, members) {
        this.#members = members
        this.names    = Object.freeze(members.map(({ name }) => name))
        this.owner    = owner
        this.tokens   = new Map(members.map(({ name, token }) => [ name, token ]))
    }

    get expires () {
        return new Date(Math.min(...this.#members.map(({ expires }) => expires.getTime())))
    }

    /** @param {number} ms */
    extend = async (ms) => {
        /** @type {Array<PromiseSettledResult<void>>} */
        const results = await realm.allSettled(this.#members.map((member) => member.extend(ms)))
        const errors = results.filter((result) => result.status === "rejected").map(({ reason }) => reason)
        // A loss comes first, because no retry mends it.
        if (errors.length > 0)
            throw errors.find((error) => codeOf(error) === "ERR_LOCK_LOST") ?? errors[0]
    }

    release = async () => (await allEnded(this.#members.map((member) => member.release()))).every(Boolean)

    /** Gives the tokens as text, because `JSON.stringify()` throws on a `bigint`. */
    toJSON () {
        const tokens = Object.fromEntries(this.#members.map(({ name, token }) => [ name, token.toString() ]))
        return { names: this.names, owner: this.owner, tokens, expires: this.expires }
    }

    /**
     * @param {number} depth
     * @param {import("node:util").InspectOptions} options
     */
    [inspect.custom] (depth, options) {
        return `ReservationSet ${inspect({ ...this.toJSON(), tokens: this.tokens }, options)}`
    }
}

module.exports = { ReservationSet }
