"use strict"

const native = require("../addon/native.js")
const { wrongType, wrongValue } = require("../settings.js")

/**
 * In which order the locks of several names are taken. It is the same for all processes, whatever they name besides, so no two of them wait
 * for each other; and no lock comes twice.
 * @param {unknown[]} names
 * @param {import("./place.js").Place} place
 * @returns {Array<string[]>} for each lock its names: one, but for chance on PostgreSQL
 */
function inOrder (names, place) {
    const unique = [ ...new Set(names) ]
    const ids = unique.map((name) => {
        if (typeof name !== "string")
            throw wrongType("name", "a string or an array of strings", name, `an array that contains ${name === null ? "null" : typeof name}`)
        return place.lockOf(name).id
    })
    if (ids.length === 0)
        throw wrongValue("an array of names must not be empty")
    const keys = place.isPgsql ? native.remoteOrderKeys(place.lockOf(names[0]).url, ids.join(" ")) : ids
    const locks = new Map()
    for (const [ at, name ] of unique.entries()) {
        const key = keys[at]
        if (locks.has(key))
            locks.get(key).push(name)
        else
            locks.set(key, [ name ])
    }
    // Ids are ASCII, so this is the order of their bytes.
    return [ ...locks ].sort(([ one ], [ other ]) => one < other ? -1 : 1).map(([ , same ]) => same)
}

module.exports = { inOrder }
