// @ts-check
"use strict"

/*
 * Names the holders in ERR_TIMEOUT. A look after the timeout would delay the rejection, so the lock is read while the request still waits.
 * A look that fails or comes late leaves the error as it is.
 */

const errors = require("../errors.js")
const { attach } = require("../settings.js")
const { now } = require("../host/timing.js")
const { SEMAPHORE, nameOf } = require("../names.js")
const { span } = require("../span.js")

/** @typedef {import("./request.js").Request} Request */
/** @typedef {import("../../index.js").LockInfo} LockInfo */
/** @typedef {{ url: string, begun: number, date: number, held: LockInfo[] }} Look `held` is empty until the answer comes */

/** A look precedes the timeout by half of that, within these milliseconds. An earlier look would often show a former holder. */
const SHORTEST_LEAD = 100, LONGEST_LEAD = 1000
/** At most so many looks begin within `WINDOW` milliseconds. */
const MOST_LOOKS = 10, WINDOW = 1000

/** @type {Look[]} those of the last `WINDOW`, oldest first */
const recent = []

/** @param {LockInfo} info */
const isOwn = ({ pid }) => pid === process.pid

/** @param {Request} request has a timeout */
const lookTime = ({ askedAt, timeout }) => askedAt + timeout - Math.min(Math.floor(timeout / 2), LONGEST_LEAD)

/** @param {Request} request */
const wantsLook = ({ wait, steal, timeout }) => wait && !steal && timeout >= 2 * SHORTEST_LEAD

/**
 * @param {Request} request has begun to wait
 * @returns {number | undefined} when to visit it, by `now()`; undefined if it gets no look
 */
function plan (request) {
    if (!wantsLook(request))
        return undefined
    request.askedAt = Math.floor(now())
    return lookTime(request)
}

/**
 * Gives a request its look if that is due: one that another waiter of the lock has begun, or else a new one.
 * @param {Request} request
 * @param {number} moment
 * @returns {number} when to visit it again
 */
function visit (request, moment) {
    if (request.look !== undefined || !wantsLook(request))
        return Infinity
    if (moment < lookTime(request))
        return lookTime(request)
    while (recent.length > 0 && recent[0].begun + WINDOW <= moment)
        recent.shift()
    const shared = recent.find(({ url, begun }) => url === request.session.url && begun >= request.askedAt)
    if (shared === undefined && recent.length === MOST_LOOKS)
        return recent[0].begun + WINDOW
    request.look = shared ?? begin(request.session, moment)
    return Infinity
}

/**
 * @param {Request["session"]} session
 * @param {number} begun
 */
function begin ({ url, model }, begun) {
    /** @type {Look} */
    const look = { url, begun, date: new Date().getTime(), held: [] }
    recent.push(look)
    const read = async () => /** @type {import("../../index.js").Snapshot} */ (await (model.queryInBackground?.() ?? model.query()))
    // A request that neither waits nor has heard of its grant is the holder itself, as when its token's commit stalls.
    read().then(({ held, pending }) => { look.held = held.some(isOwn) && !pending.some(isOwn) ? [] : held }, () => {})
    return look
}

/** @param {LockInfo} holder */
function describe ({ host, pid, label }) {
    const who = [ host, pid === undefined ? undefined : `pid ${pid}` ].filter(Boolean).join(", ") || "an unknown process"
    return label ? `${who} (${label})` : who
}

/**
 * Says only what the look has shown, and when. The lock may have changed hands since.
 * @param {string} id of a lock or a semaphore
 * @param {Look} look
 */
function sentence (id, { held: [ first, ...others ], begun, date }) {
    const subject = id.startsWith(SEMAPHORE) ? `semaphore "${nameOf(id.slice(SEMAPHORE.length))}"` : `"${nameOf(id)}"`
    const state = first.since === undefined ? "is held" : `has been held for ${span(date - first.since.getTime())}`
    const text = `${subject} ${state} by ${describe(first)}${others.length === 0 ? "" : ` and ${others.length} more`}, as of ${Math.ceil(now() - begun)} ms ago`
    // The words of another process go into this one's log.
    return text.replace(/[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu, "?")
}

/**
 * Adds `holders` and `cause` to the timeout of a request, if its look has shown holders. Neither is enumerable, because services send errors to clients.
 * @param {Error} error
 * @param {Request} request
 * @param {boolean} isHeldByOwner a look that does not show this process is out of date then
 */
function explain (error, { look, session }, isHeldByOwner) {
    if (look === undefined || look.held.length === 0 || isHeldByOwner && !look.held.some(isOwn))
        return
    attach(error, "holders", [ ...look.held ])
    attach(error, "cause", errors.withCondition(errors.quoted(sentence(session.id, look)), "held"))
}

module.exports = { explain, plan, visit }
