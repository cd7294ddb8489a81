"use strict"

const { nextTick } = require("../../host/timing.js")

/** Makes one frame of everything that is said in one turn of the event loop. */
class Outbox {
    #send
    #frame = null

    /** @param {(frame: Array<number | string | null>) => void} send */
    constructor (send) {
        this.#send = send
    }

    /** @param {Array<number | string | null>} words a kind and its operands; the array is the outbox's from now on */
    post (words) {
        if (this.#frame !== null)
            return void this.#frame.push(...words)
        this.#frame = words
        nextTick(leave, this)
    }

    leave () {
        const frame = this.#frame
        this.#frame = null
        this.#send(frame)
    }
}

const leave = (outbox) => outbox.leave()

module.exports = { Outbox }
