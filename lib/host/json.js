// @ts-check
"use strict"

/** @this {{ token?: bigint }} */
function toJSON () {
    return { ...this, token: this.token?.toString() }
}

const PROPERTY = Object.freeze({ value: toJSON, configurable: true, writable: true })

/**
 * Lets `JSON.stringify()` write the object's `token` as decimal text; it refuses a `bigint`. Enumerations and comparisons do not see the method.
 * @template {object} T
 * @param {T} object
 * @returns {T} the same
 */
const serializable = (object) => "token" in object ? Object.defineProperty(object, "toJSON", PROPERTY) : object

module.exports = { serializable }
