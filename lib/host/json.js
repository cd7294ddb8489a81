// @ts-check
"use strict"

/** @this {{ token?: bigint }} */
function toJSON () {
    return { ...this, token: this.token?.toString() }
}

const PROPERTY = Object.freeze({ value: toJSON, configurable: true, writable: true })

/**
 * Adds a `toJSON()` that writes the object's fencing `token` as decimal text, because `JSON.stringify()` throws on a `bigint`. The method is not
 * enumerable, so `Object.keys()` and deep comparisons do not see it.
 * @template {object} T
 * @param {T} object
 * @returns {T} the same object
 */
const serializable = (object) => "token" in object ? Object.defineProperty(object, "toJSON", PROPERTY) : object

module.exports = { serializable }
