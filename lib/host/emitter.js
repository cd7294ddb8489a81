// @ts-check
"use strict"

const { EventEmitter } = require("node:events")

/** The key of the method that runs before a listener is added. Subclasses override that method. */
const beforeListener = Symbol("ipc-mutex: before a listener is added")

/**
 * An emitter that tells its subclass when a listener is added. The fast paths of locking emit no events, so the subclass must then stop using them.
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
