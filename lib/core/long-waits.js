// @ts-check
"use strict"

/*
 * Watches the requests of this thread that wait: holders.js looks up the holders shortly before a timeout, and nesting.js warns of a wait behind the
 * owner's hold. On a server every request waits for a moment, so a request only enters a list. One timer serves the list, and keeps no process alive.
 */

const holders = require("./holders.js")
const nesting = require("./nesting.js")
const port = require("../addon/port.js")
const { Context } = require("./notify.js")
const { clearTimeout, hasFakeTimers, now, setTimeout } = require("../host/timing.js")

/** @typedef {import("./request.js").Request} Request */

/** The shortest and the longest pause between two visits of the list, in milliseconds. A visit takes time for each request. */
const SHORTEST_PAUSE = 25, LONGEST_PAUSE = 500

/** @type {Request[]} in no order; each knows its `index` */
const requests = []
/** @type {NodeJS.Timeout | undefined} */
let timer
let nextVisit = Infinity
/** The timer is of no caller: deadlock.js would take it for work that may release a lock. */
const outside = new Context()

// The last mutex is closed, and a timer would keep the modules of a test runner's realm in memory.
port.onDetach(() => {
    clearTimeout(timer)
    timer = undefined
})

/** @param {Request} request has begun to wait */
function add (request) {
    const lookAt = holders.plan(request)
    if (lookAt === undefined && !nesting.concerns(request))
        return
    request.index = requests.push(request) - 1
    if (lookAt !== undefined || timer === undefined)
        visitBy(lookAt ?? Infinity)
}

/** @param {Request} request is in the list */
function remove (request) {
    const last = /** @type {Request} */ (requests.pop())
    if (last !== request) {
        requests[request.index] = last
        last.index = request.index
    }
    request.index = -1
}

/** @param {number} moment by `now()` */
function visitBy (moment) {
    // A test that runs all its timers would never get past one that repeats.
    if (timer !== undefined && moment >= nextVisit || hasFakeTimers())
        return
    const begun = now(), pause = Math.ceil(Math.min(Math.max(moment - begun, SHORTEST_PAUSE), LONGEST_PAUSE))
    nextVisit = begun + pause
    clearTimeout(timer)
    timer = outside.runInAsyncScope(setTimeout, undefined, visitRequests, pause)
    timer?.unref?.()
}

function visitRequests () {
    timer = undefined
    const moment = now()
    let next = Infinity
    // A look at a lock table may deliver its grants.
    for (const request of [ ...requests ]) {
        if (request.isAsked)
            next = Math.min(next, holders.visit(request, moment))
        if (request.isAsked && nesting.concerns(request))
            nesting.visit(request, moment)
    }
    if (requests.length > 0)
        visitBy(next)
}

module.exports = { add, remove }
