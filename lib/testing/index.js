// @ts-check
"use strict"

const { randomUUID } = require("node:crypto")
const notify = require("../core/notify.js")
const { MutexError } = require("../errors.js")
const { asyncDispose } = require("../lock.js")
const { LockManager } = require("../manager.js")
const { SEMAPHORE, idOf } = require("../manager/names.js")
const { Link } = require("../models/testing/link.js")
const { checkString } = require("../settings.js")
const { publish } = require("./urls.js")

/** A lock server in memory. See index.d.ts. */
class TestServer {
    /** @type {import("../models/testing/link.js").Store} */
    #store = { prefix: `test:${randomUUID()}:`, models: new Set() }
    #link = new Link(this.#store)
    #address = publish(this.#link)
    /** Plays the other process. Its link is never cut. */
    #other

    constructor () {
        const { url, revoke } = publish(new Link(this.#store))
        this.#other = new LockManager(url, { label: "test server" })
        revoke()
    }

    get url () {
        return this.#address.url
    }

    /** @param {string} name */
    async hold (name) {
        checkString(name)
        return await this.#other.lock(name)
    }

    /** @param {string} name */
    async lose (name) {
        checkString(name)
        const ids = [ idOf(name), SEMAPHORE + idOf(name) ]
        // Listed first, because each loss may let a waiter in.
        const held = [ ...this.#store.models ].flatMap((model) => ids.includes(model.session.id) ? model.session.holds.map((hold) => ({ model, hold })) : [])
        if (held.length === 0)
            throw new MutexError("ERR_NOT_ACQUIRED", `nobody holds lock ${JSON.stringify(name)}: wait for the grant before you call lose()`)
        const freed = held.map(({ model, hold }) => model.lose(hold))
        notify.flush()
        await Promise.all(freed)
    }

    disconnect () {
        this.#link.disconnect()
    }

    reconnect () {
        this.#link.reconnect()
    }

    close () {
        this.#address.revoke()
        return this.#other.close()
    }

    [asyncDispose] () {
        return this.close()
    }
}

const createServer = () => new TestServer()

module.exports = { createServer }
