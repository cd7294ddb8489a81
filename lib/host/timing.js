"use strict"

/*
 * Timers and clocks as they were when the package was loaded. Tests of programs put fake ones in their place, which stand still: a lock
 * must not wait for those.
 */

const timers = require("node:timers")

const realm = require("./realm.js")
const uptime = process.uptime.bind(process)
const resolved = Promise.resolve()

function take () {
    return { clearTimeout: timers.clearTimeout, setImmediate: timers.setImmediate, setTimeout: timers.setTimeout }
}

/** Whether Sinon or node:test has put others in their place. */
const areFake = () => [ timers.setTimeout, timers.setImmediate ].some(({ clock, name }) => clock !== undefined || name.startsWith("bound "))

let taken = take()
let isEarly = areFake()

/** For a package that a test loads while it has fake ones: takes the real ones as soon as they are back. */
const late = (name) => (...args) => {
    if (isEarly && !areFake()) {
        isEarly = false
        taken = take()
    }
    return taken[name](...args)
}

/** For such a package: what waited for a fake setImmediate() would never be called once that is gone. */
const turn = (call) => {
    const { MessageChannel } = require("node:worker_threads")
    const { port1, port2 } = new MessageChannel()
    port1.onmessage = () => {
        port1.close()
        call()
    }
    port2.postMessage(undefined)
}

const { clearTimeout, setImmediate, setTimeout } = isEarly ? { clearTimeout: late("clearTimeout"), setImmediate: turn, setTimeout: late("setTimeout") } : taken

/** Whether the timers above are a test's at present. */
const hasFakeTimers = () => isEarly && areFake()

/** Milliseconds since some moment, never going back. No test fakes it, and `performance` would be a megabyte that not every program has loaded. */
const now = () => 1000 * uptime()

/** Calls `call` as a microtask. Cheaper than queueMicrotask(), which makes a resource each time; an error becomes an unhandled rejection. */
const microtask = (call) => { resolved.then(call) }

/** Sinon fakes this one too. */
const nextTick = realm.process.nextTick.clock === undefined ? realm.process.nextTick : (call, argument) => microtask(() => call(argument))

module.exports = { clearTimeout, hasFakeTimers, microtask, nextTick, now, setImmediate, setTimeout }
