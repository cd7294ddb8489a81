"use strict"

const native = require("../../addon/native.js")
const { partId } = require("../../input/names.js")
const { wrongType } = require("../../messages/argument-errors.js")

/** The two keys of a name with `lock_key=both`. */
const PARTS = [ "narrow", "wide" ]

/**
 * In which order the locks of several names are taken. It is the same for all processes, whatever they name besides, so no two of them wait
 * for each other; and no lock comes twice.
 * @param {unknown[]} names
 * @param {import("../../input/place.js").Place} place
 * @returns {Array<string[]>} for each lock its names: one, but for chance on PostgreSQL. Where a name has two keys, each is a lock, and `part` says which
 */
function inOrder (names, place) {
    const unique = [ ...new Set(names) ]
    const ids = unique.map((name) => {
        if (typeof name !== "string")
            throw wrongType("name", "a string or an array of strings", name, `an array that contains ${name === null ? "null" : typeof name}`)
        return place.lockOf(name).id
    })
    if (!place.target.hashesNames)
        return sorted(unique, ids)
    const byKey = (some) => sorted(unique, native.remoteOrderKeys(place.lockOf(unique[0]).url, some.join(" ")))
    if (!place.target.hasTwoKeys)
        return byKey(ids)
    // Processes with only one kind of key take those in the same order.
    return PARTS.flatMap((part) => byKey(ids.map((id) => partId(id, part))).map((same) => Object.assign(same, { part })))
}

function sorted (unique, keys) {
    const locks = Map.groupBy(unique, (_, at) => keys[at])
    // Ids are ASCII, so this is the order of their bytes.
    return [ ...locks.keys() ].sort((one, other) => one < other ? -1 : 1).map((key) => locks.get(key))
}

module.exports = { inOrder }
