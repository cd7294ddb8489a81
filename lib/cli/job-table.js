// @ts-check
"use strict"

// The listing of `status --jobs` on a terminal.

const { MEANING, NAMELESS } = require("./marks.js")
const { linesOf, table } = require("./screen.js")
const { dateOf, holdersOf, span } = require("./words.js")

/** @typedef {import("../inspector.js").Job} Job */

/** @param {Job} job */
const titleOf = ({ name, storedId }) => name ?? `[${storedId}]`

/** @param {Job} job */
function periodCells ({ mark }) {
    if (mark === undefined)
        return [ "cannot be read", "" ]
    const age = new Date().getTime() - mark
    return [ dateOf(mark).replace(".000Z", "Z"), age < 0 ? "in the future" : span(age) ]
}

/**
 * @param {Job[]} jobs
 * @param {number} columns of the terminal
 */
function markTable (jobs, columns) {
    const headings = [ "JOB", "LAST PERIOD", "AGE", jobs.some(({ holder }) => holder) ? "HOLDER" : "" ]
    const rows = jobs.map((job) => [ titleOf(job), ...periodCells(job), job.holder ? holdersOf([ job.holder ]) : "" ])
    const notes = `\n${MEANING.replace("; ", ";\n")}${jobs.some(({ name }) => name === undefined) ? NAMELESS : ""}`
    return [ ...table(headings, rows, { columns, elastic: 3, least: 20 }), ...linesOf(notes, false) ]
}

module.exports = { markTable }
