// @ts-check
"use strict"

// Reads marks for callers that run no job.

const { MutexError } = require("../errors.js")

/** @typedef {import("./model.js").Model} Model */

/**
 * @param {Model} model
 * @param {string} id
 * @returns {Promise<number>} 0 for no mark
 */
const readMark = (model, id) => model.readMark?.(id) ?? model.raiseMark(id, 0)

/**
 * @param {Model} model of a server or of `lpm:`
 * @returns {Promise<import("./model.js").ListedMark[]>}
 */
async function listMarks (model) {
    const listing = model.listMarks?.()
    if (listing === undefined)
        throw new MutexError("ERR_SERVER", "this process has loaded an older version of ipc-mutex, which cannot list jobs; install one version only")
    return await listing
}

module.exports = { listMarks, readMark }
