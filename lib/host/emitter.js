// @ts-check
"use strict"

const { EventEmitter } = require("node:events")

/** Names the method that runs before a listener is added. */
const beforeListener = Symbol("ipc-mutex: before a listener is added")

/**
 * An emitter that notices its listeners, so that a subclass can leave the fast paths that emit no events.
 * The event "newListener" cannot do this: `removeAllListeners()` would turn it off.
 */
class ObservedEmitter extends EventEmitter {
    [beforeListener] () {}

    /** @param {Parameters<EventEmitter["on"]>} args */
    on (...args) {
        this[beforeListener]()
        return super.on(...args)
    }

    /** @param {Parameters<EventEmitter["on"]>} args */
    addListener (...args) {
        return this.on(...args)
    }

    /** @param {Parameters<EventEmitter["on"]>} args */
    prependListener (...args) {
        this[beforeListener]()
        return super.prependListener(...args)
    }
}

module.exports = { ObservedEmitter, beforeListener }
