// @ts-check
"use strict"

const { checkName } = require("../limits.js")
const { readUrl } = require("../url.js")
const { SEMAPHORE, idOf } = require("./names.js")

/** Where a manager's locks are: a URL without an id. */
class Place {
    #before
    #after

    /**
     * @param {unknown} url
     * @throws {import("../errors.js").MutexError} ERR_INVALID_URL
     */
    constructor (url) {
        const { target, before, after } = readUrl(url, "namespace")
        this.#before = before
        this.#after  = after
        this.target  = target
        this.model   = target.model
        this.isPgsql = target.isPgsql === true
    }

    /**
     * @param {string} name
     * @param {string} [prefix] of the id
     * @returns {{ id: string, url: string }} of the lock with this name
     * @throws {import("../errors.js").MutexError} ERR_INVALID_URL
     */
    lockOf (name, prefix = "") {
        // Before it is escaped, too: that makes up to nine bytes of a character.
        checkName(name)
        const id = prefix + idOf(name)
        const url = this.#before + id + this.#after
        checkName(url)
        return { id, url }
    }

    /** @param {string} name */
    semaphoreOf (name) {
        return this.lockOf(name, SEMAPHORE)
    }

    /**
     * @param {string} name
     * @returns {import("../addon/native.js").LockUrl} all that it takes to open the lock with this name by itself
     */
    mutexOf (name) {
        const { id, url } = this.lockOf(name)
        return { url, target: { ...this.target, id } }
    }
}

module.exports = { Place }
