// @ts-check
"use strict"

/*
 * Tracks which `withLock()` calls enclose the running code, for the option `reentrant`. A frame stands for one running function of `withLock()`. Frames
 * form a chain from the innermost call to the outermost, which `AsyncLocalStorage` carries across `await` and callbacks.
 *
 * A nested call for a name that is already held queues at the innermost frame that holds the name. That frame is the call's host, and the call is the
 * frame's guest.
 */

const { AsyncLocalStorage } = require("node:async_hooks")
const { settleResult } = require("../../diagnostics/lazy-result.js")
const { Turnstile } = require("./turnstile.js")

/** @typedef {import("./nested-lock.js").Grant} Grant */

/** @type {AsyncLocalStorage<Frame>} one for all managers */
const storage = new AsyncLocalStorage()

/** The states of a frame. While it is open, its function runs and it accepts guests. It is draining when its function has ended but guests remain. */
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
     * Must be called in the asynchronous context of the `withLock()` call, because it takes its parent frame from there.
     * @param {object} owner identifies the manager, because one chain may have frames of several managers
     * @param {Map<string, Grant>} grants by name
     * @param {boolean} isShared
     * @param {Frame[]} [hosts] if this is the frame of a nested call, the frames at which that call has queued
     */
    constructor (owner, grants, isShared, hosts = []) {
        this.#owner   = owner
        this.#parent  = storage.getStore()
        this.#hosts   = hosts
        this.grants   = grants
        this.isShared = isShared
    }

    /**
     * Returns the frames of a manager at which the running code may queue a nested call, innermost first. These are the open frames, and a draining frame
     * if the code runs inside one of its guests. The draining frame keeps its lock until that guest ends, so an ordinary request from the guest would
     * deadlock.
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

    /**
     * Returns the nearest enclosing frame that has not ended, and unlinks the ended ones. Otherwise the chain would grow without end if each call starts
     * the next, as with a timer.
     */
    #outer () {
        while (this.#parent !== undefined && this.#parent.#state === ENDED)
            this.#parent = this.#parent.#parent
        return this.#parent
    }

    /** @param {string} name */
    turnstileOf (name) {
        return this.#turnstiles.getOrInsertComputed(name, () => new Turnstile())
    }

    addGuest () {
        this.#guests++
    }

    removeGuest () {
        if (--this.#guests === 0)
            this.#onDrained?.()
    }

    /**
     * Runs `fn` in this frame. Settles as `fn` does, but only after the frame's guests have ended.
     * @param {(lock: any) => unknown} fn
     * @param {object} handle
     */
    async run (fn, handle) {
        this.#outer()
        try {
            const result = await storage.run(this, fn, handle)
            // The frame stays open for an array of promises. Their nested calls would otherwise wait for the lock that is kept for them.
            const running = settleResult(result, handle)
            if (running !== undefined)
                await running
            return result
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
