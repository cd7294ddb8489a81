// @ts-check
"use strict"

// Reads marks for callers that have no retries of their own.

const { MutexError } = require("../errors.js")

/** @typedef {import("./model.js").Model} Model */

/** @param {any} error */
const isServerFull = (error) => error?.condition === "server-full"

/**
 * Tries twice at a full server: the records give up their connection when the server refuses one to a mark.
 * @param {() => Promise<number>} read
 */
const twiceIfFull = (read) => read().catch((error) => isServerFull(error) ? read() : Promise.reject(error))

/**
 * @param {Model} model
 * @param {string} id
 * @returns {Promise<number>} 0 for no mark
 */
const readMark = (model, id) => twiceIfFull(() => model.readMark?.(id) ?? model.raiseMark(id, 0))

/**
 * @param {Pick<Model, "listMarks">} model of a server or of `lpm:`
 * @returns {Promise<import("./model.js").ListedMark[]>}
 */
async function listMarks (model) {
    const listing = model.listMarks?.()
    if (listing === undefined)
        throw new MutexError("ERR_SERVER", "this process has loaded an older version of ipc-mutex, which cannot list jobs; install one version only")
    return await listing
}

/** The namespace of the UUIDs of URLs. */
const URL_NAMESPACE = Buffer.from("6ba7b8119dad11d180b400c04fd430c8", "hex")

/**
 * @param {string | undefined} sample a digest from a listing of marks, if that has any
 * @returns {(id: string) => string} the digest that the same store makes of an id; without a sample, the id. docs/internals/formats.md has both forms
 */
function digestLike (sample) {
    if (sample === undefined)
        return (id) => id
    const { createHash } = require("node:crypto")
    if (sample.startsWith("sha256/"))
        return (id) => `sha256/${createHash("sha256").update(id).digest("base64url")}`
    return (id) => {
        const bytes = createHash("sha1").update(URL_NAMESPACE).update(id).digest()
        // The version and the variant of the UUID.
        bytes[6] = bytes[6] & 0x0f | 0x50
        bytes[8] = bytes[8] & 0x3f | 0x80
        return bytes.toString("hex", 0, 16).replace(/^(.{8})(.{4})(.{4})(.{4})/, "period-$1-$2-$3-$4-")
    }
}

module.exports = { digestLike, isServerFull, listMarks, readMark, twiceIfFull }
