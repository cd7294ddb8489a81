// @ts-check
"use strict"

/*
 * The primary's answers to the frame `ASK.QUERY`. Its argument is the id of a lock, or a text that no id can be, because ids have no spaces or quotes.
 * Workers of other releases send these texts and read the answers, so neither may change.
 *
 *   null                   lists all locks
 *   <id>                   lists the holders and waiters of a lock
 *   <id> holders <pid>     the same, but of the waiters only one of that process
 *   <id> <period>          raises a mark
 *   <id> clear             removes a mark
 *   {"…                    performs an operation on the reservations
 *   runs {…                performs one on the records of runs
 */

const native = require("../../addon/native.js")

/**
 * @param {unknown} question a frame may hold anything, and the addon throws at an id that is no string
 * @returns {string}
 */
function answerTo (question) {
    if (question === null)
        return native.clusterSnapshots()
    const text = String(question)
    if (typeof question === "string" && text.startsWith("{\""))
        return native.localReservations(text, true)
    if (typeof question === "string" && text.startsWith("runs {") && native.localRuns !== undefined)
        return native.localRuns(text.slice("runs ".length), true)
    const [ , marked, period ] = /^(\S+) (\d+|clear)$/.exec(text) ?? []
    if (marked !== undefined)
        return String(period === "clear" ? native.clusterClearMark(marked) : native.clusterRaiseMark(marked, Number(period)))
    const [ , held, pid ] = /^(\S+) holders (\d{1,10})$/.exec(text) ?? []
    if (held !== undefined)
        return native.localHolders?.(held, Number(pid), true) ?? native.clusterSnapshot(held)
    return native.clusterSnapshot(text)
}

module.exports = { answerTo }
