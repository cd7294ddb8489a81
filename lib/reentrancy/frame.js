// @ts-check
"use strict"

/* A frame is the function of one `withLock()` on a re-entrant manager. Frames form a chain, from the innermost call of a flow to its outermost. */

const { AsyncLocalStorage } = require("node:async_hooks")
const { Turnstile } = require("./turnstile.js")

/** @typedef {import("./nested-lock.js").Grant} Grant */

/** @type {AsyncLocalStorage<Frame>} one for all managers: before Node.js 24, each storage slows down every promise */
const storage = new AsyncLocalStorage()

/** An open frame takes nested calls. A draining one has ended its function, and waits for them. */
const OPEN = "open", DRAINING = "draining", ENDED = "ended"

class Frame {
    #owner
    #parent
    #hosts
    /** @type {OPEN | DRAINING | ENDED} */
    #state = OPEN
    /** @type {Map<string, Turnstile>} */
    #turnstiles = new Map()
    /** The nested calls that wait or run. */
    #guests = 0
    /** @type {((value?: unknown) => void) | undefined} */
    #onDrained

    /**
     * Made in the asynchronous context of the call.
     * @param {object} owner stands for the manager
     * @param {Map<string, Grant>} grants by name
     * @param {boolean} isShared
     * @param {Frame[]} [hosts] the frames at which a nested call has queued
     */
    constructor (owner, grants, isShared, hosts = []) {
        this.#owner   = owner
        this.#parent  = storage.getStore()
        this.#hosts   = hosts
        this.grants   = grants
        this.isShared = isShared
    }

    /**
     * The frames of a manager at which the running flow may queue, innermost first. A draining frame counts for the calls that it waits for:
     * their ordinary request would wait for its release.
     * @param {object} owner
     */
    static around (owner) {
        const frames = [], awaiting = new Set()
        for (let frame = storage.getStore(); frame !== undefined; frame = frame.#outer())
            if (frame.#owner === owner && (frame.#state === OPEN || awaiting.has(frame))) {
                frames.push(frame)
                frame.#hosts.forEach((host) => awaiting.add(host))
            }
        return frames
    }

    /** Drops ended frames from the chain, which would otherwise grow with each call that schedules the next. */
    #outer () {
        while (this.#parent !== undefined && this.#parent.#state === ENDED)
            this.#parent = this.#parent.#parent
        return this.#parent
    }

    /** @param {string} name */
    turnstileOf (name) {
        const turnstile = this.#turnstiles.get(name) ?? new Turnstile()
        this.#turnstiles.set(name, turnstile)
        return turnstile
    }

    addGuest () {
        this.#guests++
    }

    removeGuest () {
        if (--this.#guests === 0)
            this.#onDrained?.()
    }

    /**
     * Settles as the function does, but after its nested calls.
     * @param {(lock: any) => unknown} fn
     * @param {object} handle
     */
    async run (fn, handle) {
        this.#outer()
        try {
            return await storage.run(this, fn, handle)
        }
        finally {
            this.#state = DRAINING
            if (this.#guests > 0)
                await new Promise((resolve) => { this.#onDrained = resolve })
            this.#state = ENDED
            this.#hosts = []
        }
    }
}

module.exports = { Frame }
