// @ts-check
"use strict"

// How `status` shows the marks of jobs.

const { oneLine } = require("./say.js")
const { dateOf, periodOf } = require("./words.js")
const { escaped } = require("../messages.js")

/** @typedef {import("../inspector.js").Job} Job */

/** A mark does not tell whether its job has `retry`. */
const MEANING = "without retry, a failed run leaves a mark too; with retry, only a run that has succeeded leaves one\n"
const NAMELESS = "the store keeps no name for a job in brackets: give --name to see one job\n"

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

/**
 * A line of JSON for each job. What is not known is absent.
 * @param {Job[]} jobs
 */
const jobsAsJson = (jobs) => jobs
    .map(({ name, storedId, mark }) => `${escaped(JSON.stringify({ id: name, storedId, lastPeriod: mark && dateOf(mark) }))}\n`).join("")

module.exports = { MEANING, NAMELESS, jobsAsJson, jobsAsText, stateOf }
