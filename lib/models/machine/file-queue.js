// @ts-check
"use strict"

const { EVENT } = require("../../addon/codes.js")
const port = require("../../addon/port.js")
const { managerClosed } = require("../../errors.js")
const { Line } = require("../../host/line.js")
const { setImmediate } = require("../../host/timing.js")

/** The most calls in a batch. The callers of a batch all resume in one turn of the event loop, so a larger batch would block it for longer. */
const BATCH_SIZE = 128

/**
 * @typedef {object} Call
 * @property {object} fields as the addon reads them
 * @property {(answer: string) => void} resolve
 * @property {(error: unknown) => void} reject
 */

/**
 * Queues the operations on the files in which `lpm:` stores reservations, the records of runs, or the marks of jobs (a job's last period).
 * A thread of the addon performs them in call order, one batch at a time. The event loop gets a turn before each batch.
 */
class FileQueue {
    #send
    #convert
    #waiting = new Line()
    #isActive = false
    /** @type {Promise<unknown> | undefined} resolves when the addon has finished its current batch */
    #batch

    /**
     * @param {(calls: string) => void} send starts a batch, see `machineChangeMarks`; may throw
     * @param {(error: any) => Error} convert makes the caller's error from the addon's
     */
    constructor (send, convert) {
        this.#send    = send
        this.#convert = convert
    }

    /**
     * @param {object} fields
     * @returns {Promise<string>} the addon's answer, once the disk has the change
     */
    submit (fields) {
        return new Promise((resolve, reject) => {
            this.#waiting.push({ fields, resolve, reject })
            if (!this.#isActive)
                this.#run()
        })
    }

    /**
     * Rejects the waiting calls with ERR_CLOSED. A model that closes calls this on its queue of marks.
     * The jobs can no longer start then, so writing their marks would use up a period in which nothing ran.
     * The batch that is under way is still written, although its jobs do not start either.
     * @returns {Promise<unknown> | undefined} resolves when the batch that is under way has finished
     */
    close () {
        for (const { reject } of this.#take(Infinity))
            reject(managerClosed())
        return this.#batch
    }

    async #run () {
        this.#isActive = true
        while (this.#waiting.length > 0) {
            await new Promise((resolve) => { setImmediate(resolve) })
            // close() may have emptied the queue.
            if (this.#waiting.length > 0)
                await (this.#batch = this.#start(this.#take(BATCH_SIZE)))
            this.#batch = undefined
        }
        this.#isActive = false
    }

    /** @param {number} most */
    #take (most) {
        return Array.from({ length: Math.min(most, this.#waiting.length) }, () => /** @type {Call} */ (this.#waiting.shift()))
    }

    /** @param {Call[]} calls */
    #start (calls) {
        /** @type {Array<{ number: number }>} */
        const numbered = []
        const answers = calls.map(({ fields, resolve, reject }) => port.call((number) => { numbered.push({ ...fields, number }) })
            .then((answer) => resolve(String(answer)), (error) => reject(this.#convert(error))))
        try {
            this.#send(JSON.stringify(numbered))
        }
        catch (error) {
            const { code, message, cause } = /** @type {any} */ (error)
            for (const { number } of numbered)
                port.answer(EVENT.FAILED, number, code, message, cause)
        }
        return Promise.all(answers)
    }
}

module.exports = { FileQueue }
