"use strict"

const native = require("../addon/native.js")
const { MutexError } = require("../errors.js")

/** A time to live that is rather meant to be in milliseconds: 1000 seconds. Holds are renewed, so nobody needs such a long one. */
const LONG_TTL = 1_000_000

/**
 * What a URL means.
 * @param {string} text
 * @returns {{ model: "spm" | "mpm" | "lpm" | "rpm", id: string }}
 * @throws {MutexError} ERR_INVALID_URL
 */
function parse (text) {
    if (typeof text !== "string")
        throw new MutexError("ERR_INVALID_URL", `a mutex URL must be a string or a URL, not ${text === null ? "null" : typeof text}`)
    const { target, unknown, ignored, error } = native.parseUrl(text)
    if (error !== undefined)
        throw new MutexError(error.code, error.message, error.cause)
    for (const name of unknown)
        warn(`unknown parameter "${name}" in a mutex URL is ignored`, "UNKNOWN_PARAMETER")
    if (ignored !== "")
        warn(`"${ignored}" behind the id in a mutex URL is ignored: the lock is "${target.id}"; in a name, write "%2F" for "/" and "%23" for "#"`,
            "IGNORED_PATH")
    if (target.ttl >= LONG_TTL)
        warn(`the ttl of a mutex URL is in seconds: after a crash of its holder, a lock may stay locked for ${target.ttl / 1000} s`, "LONG_TTL")
    return target
}

const warn = (message, code) => process.emitWarning(message, { type: "MutexWarning", code: `IPC_MUTEX_${code}` })

/* Loaded when first needed, and then kept: a test runner that resets its modules gives others from then on, which know nothing of what is open. */
let spm, mpm, lpm, rpm

/**
 * The model behind a session's URL.
 * @param {import("../core/session.js").Session} session
 * @param {{ label?: string, credentials?: Function }} options of the mutex
 * @returns {import("./model.js").Model}
 */
function createModel (session, { label, credentials }) {
    const { model } = session.target
    switch (model) {
        case "spm": return new (spm ??= require("./process/spm.js").SpmModel)(session, label)
        case "mpm": return (mpm ??= require("./cluster/index.js").model)(session, label)
        case "lpm": return new (lpm ??= require("./machine/lpm.js").LpmModel)(session, label)
        default:    return new (rpm ??= require("./server/rpm.js").RpmModel)(session, label, credentials)
    }
}

module.exports = { parse, createModel }
