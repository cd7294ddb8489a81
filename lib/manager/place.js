"use strict"

const { MutexError } = require("../errors.js")
const { parse } = require("../models/index.js")
const { idOf } = require("./names.js")

/** The longest URL that is accepted, as in `src/url.rs`. */
const LONGEST = 4096

/** A URL of a manager: everything that names the coordinator, the empty place of an id, and the rest. */
const LOCAL = /^((?:spm|mpm|lpm):)(\?[^#]*)?$/
const LOCAL_SCHEME = /^(?:spm|mpm|lpm):/
const REMOTE = /^(rpm\+[a-z]+:\/\/[^/?#]*)(\/[^?#]*)?([?#].*)?$/
/** What may stand before an id. */
const DATABASE = /^\/[^/]+\/$/
/** What follows a "?" or "#" in a password. With an id before it, the parser would not know it for that. */
const CUT_PASSWORD = /^[?#][^=]*@/
/** PostgreSQL: one key for whatever name. */
const PAIR = /[?&]pair=/

/** Where a manager's locks are: a URL without an id. */
class Place {
    #before
    #after

    /**
     * @param {unknown} text
     * @throws {MutexError} ERR_INVALID_URL
     */
    constructor (text) {
        const found = typeof text === "string" ? LOCAL.exec(text) ?? REMOTE.exec(text) : null
        const isRemote = found?.length === 4
        const [ , before, path = "/" ] = found ?? []
        const hasId = isRemote && path !== "/" && !(before.startsWith("rpm+pgsql:") && DATABASE.test(path))
        // Unless the path is a manager's, any "@" behind the host may be the end of a password.
        if (isRemote && (hasId || found[2] === undefined ? text.includes("@", before.length) : CUT_PASSWORD.test(found[3])))
            throw new MutexError("ERR_INVALID_URL", "invalid user or password in URL: write \"@\", \":\", \"/\", \"?\" and \"#\" percent-encoded")
        if (found === null && typeof text === "string" && LOCAL_SCHEME.test(text))
            throw withId(text)
        if (found === null || hasId)
            // Says what is wrong, unless it is a mutex's.
            throw parse(text) && withId(text)
        const query = (isRemote ? found[3] : found[2]) ?? ""
        if (query !== "" && (before === "spm:" || before === "mpm:"))
            throw new MutexError("ERR_INVALID_URL", `"${before}" takes no parameters`)
        if (PAIR.test(query))
            throw new MutexError("ERR_INVALID_URL", "the URL of a LockManager must not contain \"pair\": each of its locks has its own key")
        this.#before = isRemote ? before + path : before
        this.#after  = query
        this.isPgsql = before.startsWith("rpm+pgsql:")
        this.model   = parse(this.urlOf("NAME")).model
    }

    /**
     * @param {string} id
     * @returns {string} the URL of a mutex with this id
     */
    urlOf (id) {
        return this.#before + id + this.#after
    }

    /**
     * @param {string} name
     * @returns {{ id: string, url: string }} of the lock with this name
     * @throws {MutexError} ERR_INVALID_URL
     */
    lockOf (name) {
        const id = idOf(name)
        const url = this.urlOf(id)
        if (url.length > LONGEST)
            throw new MutexError("ERR_INVALID_URL", `name too long: the URL of the lock would have ${url.length} bytes, at most ${LONGEST} are accepted`)
        return { id, url }
    }
}

/** The URLs of other clients end with the database. Whoever just deleted that would lock in another one. */
const EXAMPLES = {
    "rpm+pgsql": "end the database with a slash, as in rpm+pgsql://host/app/",
    "rpm+redis": "write rpm+redis://host/, or rpm+redis://host/?db=1",
    lpm: "write \"lpm:\", or lpm:?dir=/path to choose the folder"
}

function withId (text) {
    const [ scheme ] = text.split(":")
    const advice = EXAMPLES[scheme] ?? `write "${scheme}:${scheme.startsWith("rpm") ? "//host/" : ""}"`
    return new MutexError("ERR_INVALID_URL", `the URL of a LockManager must not contain an id: ${advice}`)
}

module.exports = { Place }
