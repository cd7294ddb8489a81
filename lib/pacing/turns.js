// @ts-check
"use strict"

const aborts = require("../core/aborts.js")
const { Member, Members } = require("../host/members.js")

/** Lets a limited number of tasks run at a time, in the order of their arrival. */
class Turns {
    #free
    #waiters = new Members()

    /** @param {number} limit */
    constructor (limit) {
        this.#free = limit
    }

    get isFree () {
        return this.#free > 0
    }

    /**
     * @template T
     * @param {AbortSignal | undefined} signal ends the wait for the turn
     * @param {() => Promise<T>} task
     */
    async run (signal, task) {
        if (this.#free > 0)
            this.#free--
        else
            await this.#wait(signal)
        try {
            return await task()
        }
        finally {
            const next = this.#waiters.first
            if (next === undefined)
                this.#free++
            else {
                this.#waiters.delete(next)
                next.resolve()
            }
        }
    }

    /** @param {AbortSignal | undefined} signal */
    #wait (signal) {
        let unlisten = () => {}
        return new Promise((resolve, reject) => {
            const waiter = Object.assign(new Member(), { resolve })
            this.#waiters.add(waiter)
            if (signal !== undefined)
                unlisten = aborts.listen(signal, (reason) => {
                    this.#waiters.delete(waiter)
                    reject(reason)
                })
        }).finally(() => unlisten())
    }
}

module.exports = { Turns }
