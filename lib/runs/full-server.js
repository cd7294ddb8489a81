// @ts-check
"use strict"

/*
 * On PostgreSQL's advisory locks, a scheduled job needs three connections: for its lock, for the mark of its last period, and for its run records.
 * If the server has no free connection, the process can close the first two while they are unused, so that a query or another instance can connect.
 */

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
     * Notes that this manager calls `once()`, which needs the connections for locks and marks. All managers with this URL share those connections.
     * So until this manager closes, `withRoom()` closes nothing in any of them.
     * @param {import("../models/model.js").Model} model the manager's
     */
    noteOnce (model) {
        if (this.#isAdvisory)
            model.noteOnce?.()
    }

    /** Closes the connections for locks and marks, unless a lock or run has used them within `idle_timeout`. Never rejects. */
    async makeRoom () {
        await this.#connection.withModel(async (model) => model.makeRoom?.()).catch(() => {})
    }

    /**
     * Runs `step`, which accesses the run records for a query or `unschedule()`.
     * If the server is full, closes the unused connections, unless `noteOnce()` forbids that.
     * Repeats the step only if a connection was closed.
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
