// @ts-check
"use strict"

/* Advisory locks need further connections for marks and records. At a full PostgreSQL server, a manager can give up its unused sessions for those. */

const { isServerFull } = require("../models/marks.js")

class FullServer {
    #connection
    #isAdvisory

    /**
     * @param {import("../manager/setup.js").Setup} setup
     * @param {import("../connection/connection.js").Connection} connection the manager's
     */
    constructor ({ place }, connection) {
        this.#connection = connection
        this.#isAdvisory = place.target.hashesNames
    }

    /**
     * Keeps the sessions from the queries of all managers, until this one closes.
     * @param {import("../models/model.js").Model} model the manager's
     */
    noteOnce (model) {
        if (this.#isAdvisory)
            model.noteOnce?.()
    }

    /** Closes the sessions that no lock or run has used lately. Never rejects. */
    async makeRoom () {
        await this.#connection.withModel(async (model) => model.makeRoom?.()).catch(() => {})
    }

    /**
     * Runs a step on the records for a query or `unschedule()`. If its login is refused, makes room, unless `once()` needs the sessions.
     * Repeats the step only if a session was closed.
     * @template T
     * @param {() => Promise<T>} step
     */
    async withRoom (step) {
        try {
            return await step()
        }
        catch (error) {
            if (!isServerFull(error) || !this.#isAdvisory || !await this.#makeRoomForQuery())
                throw error
            return await step()
        }
    }

    #makeRoomForQuery () {
        return this.#connection.withModel(async (model) => model.makeRoomForQuery?.()).catch(() => false)
    }
}

module.exports = { FullServer }
