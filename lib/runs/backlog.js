// @ts-check
"use strict"

const { REAL_TIME } = require("../host/clock.js")
const { nextPause } = require("../host/pause.js")

/** @typedef {import("./recording.js").Recording} Recording */

/** The pause between two rounds, in milliseconds. It doubles from the first to the longest. A round itself lasts up to `connect_timeout`. */
const FIRST_PAUSE = 100, LONGEST_PAUSE = 10_000

/** @type {Set<Promise<unknown> | undefined>} the rounds of all managers that are under way */
const rounds = new Set()

/**
 * Retries the writes of run records that their jobs no longer wait for, until the manager closes.
 * A *round* tries all pending writes together. The timer between two rounds does not keep the process alive.
 */
class Backlog {
    /** @type {Map<string, Recording>} by job. A later run replaces an earlier one, as it does in the store */
    #recordings = new Map()
    /** @type {any} */
    #timer
    #isRepeating = false
    #isClosed = false

    /**
     * @param {string} id of the job
     * @param {Recording} recording
     */
    add (id, recording) {
        if (this.#isClosed)
            return recording.abandon()
        const earlier = this.#recordings.get(id)
        if (earlier !== recording)
            earlier?.abandon()
        this.#recordings.set(id, recording)
        if (!this.#isRepeating)
            this.#repeat()
    }

    /**
     * @param {Parameters<Recording["flush"]>[0]} [options]
     * @returns {Promise<unknown> | undefined} resolves when each pending write has been tried; undefined if no write is pending
     */
    write (options) {
        const unwritten = this.#unwritten()
        return unwritten.length === 0 ? undefined : Promise.all(unwritten.map((recording) => recording.flush(options)))
    }

    close () {
        this.#isClosed = true
        REAL_TIME.clearTimeout(this.#timer)
        this.#recordings.forEach((recording) => recording.abandon())
        this.#recordings.clear()
    }

    #unwritten () {
        for (const [ id, { isPending } ] of this.#recordings)
            if (!isPending)
                this.#recordings.delete(id)
        return [ ...this.#recordings.values() ]
    }

    async #repeat () {
        this.#isRepeating = true
        await Promise.all(this.#unwritten().map(({ attempts }) => attempts))
        for (let pause = FIRST_PAUSE; this.#unwritten().length > 0; pause = nextPause(pause, LONGEST_PAUSE)) {
            await this.#sleep(pause)
            if (rounds.size > 0)
                await this.#pauseAfterOthers()
            const round = this.write({ isRound: true })
            rounds.add(round)
            await round
            rounds.delete(round)
        }
        this.#isRepeating = false
    }

    /**
     * Waits for the rounds of other managers, and then pauses. A round keeps the process alive, so the process can exit only while no manager has one.
     * If each manager ran its round during the pause of another, the process would stay alive for the whole outage.
     */
    async #pauseAfterOthers () {
        while (rounds.size > 0)
            await Promise.all(rounds)
        await this.#sleep(FIRST_PAUSE)
    }

    /**
     * Uses a real timer. With a fake one, each round would set the next timer, so a test that runs all its fake timers would never end.
     * @param {number} pause
     */
    #sleep (pause) {
        return new Promise((resolve) => {
            this.#timer = REAL_TIME.setTimeout(resolve, pause)
            this.#timer.unref()
        })
    }
}

module.exports = { Backlog }
