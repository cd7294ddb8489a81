// @ts-check
"use strict"

/* Advisory locks need further connections for marks and records. At a full PostgreSQL server, a manager can give up its unused sessions for those. */

/** @type {Map<string, number>} By URL, how many open managers have called `once()`. Managers with one URL share their sessions. */
const callersOfOnce = new Map()

/** @param {any} error */
const isServerFull = (error) => error?.condition === "server-full"

class FullServer {
    #connection
    /** Undefined unless the locks are advisory. */
    #url
    #hasCalledOnce = false

    /**
     * @param {import("../manager/setup.js").Setup} setup
     * @param {import("../connection/connection.js").Connection} connection the manager's
     */
    constructor ({ place }, connection) {
        this.#connection = connection
        this.#url        = place.target.hashesNames ? place.anchor.url : undefined
    }

    /** A timer that calls `once()` needs the sessions again, although most of its calls only read a mark. */
    noteOnce () {
        const url = this.#url
        if (url === undefined || this.#hasCalledOnce)
            return
        this.#hasCalledOnce = true
        callersOfOnce.set(url, (callersOfOnce.get(url) ?? 0) + 1)
        this.#connection.beforeClose(async () => {
            const others = (callersOfOnce.get(url) ?? 0) - 1
            if (others > 0)
                callersOfOnce.set(url, others)
            else
                callersOfOnce.delete(url)
        })
    }

    /** Closes the sessions that no lock or run has used lately. Never rejects. */
    async makeRoom () {
        await this.#connection.withModel(async (model) => model.makeRoom?.()).catch(() => {})
    }

    /**
     * Runs a step on the records for a query or `unschedule()`. If its login is refused, makes room and repeats it, unless `once()` needs the sessions.
     * @template T
     * @param {() => Promise<T>} step
     */
    async withRoom (step) {
        try {
            return await step()
        }
        catch (error) {
            if (!isServerFull(error) || this.#url === undefined || callersOfOnce.has(this.#url))
                throw error
            await this.makeRoom()
            return await step()
        }
    }
}

module.exports = { FullServer, isServerFull }
