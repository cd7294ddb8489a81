"use strict"

const native = require("../../addon/native.js")
const { LpmModel } = require("../machine/lpm.js")
const { PRIMARY, role } = require("./role.js")

/*
 * A lock of a cluster's primary and all its workers is in a table that they share, where the system has such memory: then it is an `LpmModel`. Else
 * the primary has a table of its own, and the workers send it messages: then it is an `MpmModel`. The primary decides this once, and tells its workers.
 */

/* As in lib/models/index.js. */
let connector, MpmModel

/** The folder of the table, once this process has turned out to be a primary that has one. */
let ownPlace

function model (session, label) {
    const shared = (place) => new LpmModel(session, label, place)
    ownPlace ??= native.conflict === undefined && role() === PRIMARY ? native.machinePrivate() : undefined
    if (ownPlace !== undefined)
        return shared(ownPlace)
    connector ??= require("./connect.js")
    const place = connector.place()
    return place === undefined ? new (MpmModel ??= require("./model.js").MpmModel)(connector.connect, session, label, shared) : shared(place)
}

module.exports = { model }
