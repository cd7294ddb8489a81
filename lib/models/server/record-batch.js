// @ts-check
"use strict"

const native = require("../../addon/native.js")
const port = require("../../addon/port.js")
const { gather, together } = require("../../addon/together.js")
const { setImmediate } = require("../../host/timing.js")

/**
 * Collects the operations on the records of reservations or runs during one turn of the event loop, and passes them to the addon in one call.
 * Sent one by one, each operation would wake the addon's thread and the server.
 */
class RecordBatch {
    #mutex
    #send
    /** @type {Array<import("../model.js").RecordOperation & { number: number }>} */
    #calls = []

    /**
     * @param {number} mutex the addon's number of an open mutex
     * @param {"remoteReservations" | "remoteRuns"} send the addon's function for a batch
     */
    constructor (mutex, send) {
        this.#mutex = mutex
        this.#send  = send
    }

    /**
     * @param {import("../model.js").RecordOperation} operation
     * @returns {Promise<import("../model.js").RecordAnswer>}
     */
    async submit (operation) {
        const answer = await port.call((number) => {
            if (this.#calls.push({ number, ...operation }) > 1)
                return
            if (gather())
                this.#flush()
            else
                setImmediate(() => this.#flush())
        })
        return JSON.parse(String(answer))
    }

    /** The addon's thread gets the operations in one piece. It would otherwise wake at the first, and send that one alone. */
    #flush () {
        together(() => {
            gather()
            native[this.#send](port.attach(), this.#mutex, JSON.stringify(this.#calls.splice(0)))
        })
    }
}

module.exports = { RecordBatch }
