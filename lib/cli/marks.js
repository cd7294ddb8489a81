// @ts-check
"use strict"

// How `status` shows the marks of jobs.

const { oneLine } = require("./say.js")
const { dateOf, periodOf, span } = require("./words.js")
const { escaped } = require("../messages.js")

/** @typedef {import("../inspector.js").Job} Job */

/** A mark does not tell whether its job has `retry`. */
const MEANING = "without retry, a failed run leaves a mark too; with retry, only a run that has succeeded leaves one\n"
const NAMELESS = "the store keeps no name for a job in brackets: give --name to see one job\n"

const TABLE_WIDTH = 80
/** Characters that take two columns of a terminal: East Asian scripts, full-width forms and emoji. */
const WIDE = /[\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6\u{20000}-\u{3fffd}\p{Emoji_Presentation}]/gu

/**
 * Continues `job "report"`.
 * @param {Pick<Job, "mark">} job
 */
const stateOf = ({ mark }) => mark === undefined ? "has a mark that cannot be read" : `was started for ${periodOf(mark)}`

/**
 * A line for each job, and one that says what a mark proves.
 * @param {Job[]} jobs
 */
function jobsAsText (jobs) {
    const lines = jobs.map((job) => `${oneLine(`job ${job.name === undefined ? `[${job.storedId}]` : `"${job.name}"`} ${stateOf(job)}`)}\n`)
    const nameless = jobs.some(({ name }) => name === undefined) ? NAMELESS : ""
    return `${lines.join("")}${MEANING}${nameless}`
}

/** @param {string} text */
const widthOf = (text) => [ ...text.replace(WIDE, "  ") ].length

/**
 * @param {string} text
 * @param {number} width of a line, in columns
 */
function wrapped (text, width) {
    const lines = [ "" ]
    for (const character of text) {
        if (widthOf(lines.at(-1) + character) > width)
            lines.push("")
        lines[lines.length - 1] += character
    }
    return lines
}

/** @param {Job} job */
function cellsOf ({ name, storedId, mark }) {
    const title = oneLine(name ?? `[${storedId}]`)
    if (mark === undefined)
        return [ title, "cannot be read", "" ]
    const age = new Date().getTime() - mark
    return [ title, dateOf(mark).replace(".000Z", "Z"), age < 0 ? "in the future" : span(age) ]
}

/**
 * The same for a terminal. A long name continues on the next lines, because the other commands need all of it.
 * @param {Job[]} jobs
 */
function jobsAsTable (jobs) {
    const rows = [ [ "JOB", "LAST PERIOD", "AGE" ], ...jobs.map(cellsOf) ], gap = "  "
    const [ longestName, periodWidth, ageWidth ] = rows[0].map((_, column) => rows.reduce((most, row) => Math.max(most, widthOf(row[column])), 0))
    const nameWidth = Math.min(longestName, TABLE_WIDTH - periodWidth - ageWidth - 2 * gap.length)
    const lines = rows.flatMap(([ name, period, age ]) => {
        const [ first, ...rest ] = wrapped(name, nameWidth)
        return [ [ first + " ".repeat(nameWidth - widthOf(first)), period.padEnd(periodWidth), age ].join(gap).trimEnd(), ...rest ]
    })
    return `${lines.join("\n")}\n\n${MEANING.replace("; ", ";\n")}${jobs.some(({ name }) => name === undefined) ? NAMELESS : ""}`
}

/**
 * A line of JSON for each job. What is not known is absent.
 * @param {Job[]} jobs
 */
const jobsAsJson = (jobs) => jobs
    .map(({ name, storedId, mark }) => `${escaped(JSON.stringify({ id: name, storedId, lastPeriod: mark && dateOf(mark) }))}\n`).join("")

module.exports = { jobsAsJson, jobsAsTable, jobsAsText, stateOf }
