// @ts-check
"use strict"

// A server can have several kinds of lock that do not exclude each other, such as PostgreSQL's advisory locks and its locks in a table.
// The URL selects the kind. When a command finds nothing under its URL, this file searches the other kinds for the same name.

const { verdict } = require("./exit.js")
const { isInUse } = require("./report.js")

/** @typedef {import("../inspector.js").Inspector} Inspector */
/** @typedef {import("../inspector.js").Entry} Entry */
/**
 * Another kind of lock on the same server. `place` describes it in a message, and `shown` is its `url` without secrets.
 * @typedef {{ place: string, shown: string, url: string, inspector?: Inspector }} Other
 */
/**
 * A lock or a semaphore in use, or a job's `mark` (the last period that it has run in). `url` is the URL under which it was found, without secrets.
 * @typedef {Entry & { mark?: number, place: string, url: string }} Finding
 */

class Elsewhere {
    #name
    #speaker
    /** @type {Set<Other>} the kinds to search. A kind is removed once its server refuses a request, because servers log each refusal */
    #others

    /**
     * @param {{ url: string, name?: string }} subject
     * @param {import("./say.js").Speaker} speaker
     */
    constructor ({ url, name }, speaker) {
        this.#name    = name
        this.#speaker = speaker
        this.#others  = new Set(require("../inspector.js").otherUrls(url))
    }

    /** @returns {Promise<Finding[]>} the locks and semaphores of this name that are in use */
    users () {
        return this.#ask(async (inspector) => [ await inspector.lock(), await inspector.semaphore() ].filter(isInUse))
    }

    /** @returns {Promise<Finding[]>} the semaphores of this name that are in use */
    semaphores () {
        return this.#ask(async (inspector) => [ await inspector.semaphore() ].filter(isInUse))
    }

    /** @returns {Promise<Finding[]>} the marks of this job */
    marks () {
        return this.#ask(async (inspector) => {
            const mark = await inspector.mark()
            return mark === 0 ? [] : [ { ...await inspector.lock(), mark } ]
        })
    }

    /**
     * @param {string} prefix
     * @returns {Promise<Array<{ url: string }>>} an entry for each job with the prefix
     */
    jobs (prefix) {
        return this.#ask(async (inspector) => (await inspector.jobs()).filter(({ name = "" }) => name.startsWith(prefix)))
    }

    async close () {
        await Promise.allSettled([ ...this.#others ].map(({ inspector }) => inspector?.close()))
    }

    /**
     * Runs `read` for each other kind, and stops at the first that has a finding. A later kind could report the same thing again:
     * two kinds can share their semaphores or marks, and one holder can hold the keys of two kinds.
     * @template {object} T
     * @param {(inspector: Inspector) => Promise<T[]>} read
     * @returns {Promise<Array<T & { place: string, url: string }>>}
     */
    async #ask (read) {
        for (const other of this.#others) {
            try {
                const found = await read(other.inspector ??= await this.#open(other.url))
                if (found.length > 0)
                    return found.map((each) => ({ ...each, place: other.place, url: other.shown }))
            }
            catch (error) {
                await this.#failed(other, error)
            }
        }
        return []
    }

    /** @param {string} url */
    async #open (url) {
        const { Inspector } = require("../inspector.js")
        const inspector = new Inspector({ url, name: this.#name }, { onlyLooks: true })
        await inspector.open()
        return inspector
    }

    /**
     * @param {Other} other
     * @param {any} error ERR_SERVER is not reported. It means that this kind cannot be in use: its table is missing, or a connection pooler rules it out
     */
    async #failed (other, error) {
        if (error.code !== "ERR_SERVER")
            this.#speaker.sayOnce(`cannot tell whether the name is in use ${other.place}: ${verdict(error).message}`)
        if (error.code !== "ERR_CONNECT") {
            this.#others.delete(other)
            await other.inspector?.close().catch(() => {})
        }
    }
}

/**
 * Keeps the connections to the other kinds of lock for the time of `use`.
 * @template T
 * @param {{ url: string, name?: string }} subject
 * @param {import("./say.js").Speaker} speaker
 * @param {(elsewhere: Elsewhere) => Promise<T>} use
 */
async function withElsewhere (subject, speaker, use) {
    const elsewhere = new Elsewhere(subject, speaker)
    try {
        return await use(elsewhere)
    }
    finally {
        await elsewhere.close()
    }
}

module.exports = { Elsewhere, withElsewhere }
