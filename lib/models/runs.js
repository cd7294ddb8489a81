// @ts-check
"use strict"

const { MutexError } = require("../errors.js")

/**
 * Reads, swaps or lists the stored records of jobs' runs. Rejects with ERR_SERVER if the addon or the test server is too old to keep such records.
 * @param {Pick<import("./model.js").Model, "runs">} model
 * @param {import("./model.js").RecordOperation} operation
 */
async function performOnRuns (model, operation) {
    const answer = model.runs?.(operation)
    if (answer === undefined)
        throw new MutexError("ERR_SERVER", "this process has loaded an older version of ipc-mutex, which keeps no runs; install one version only")
    return await answer
}

module.exports = { performOnRuns }
