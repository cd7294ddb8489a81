"use strict"

const errors = require("../../errors.js")
const native = require("../../addon/native.js")
const port = require("../../addon/port.js")
const { isMainThread } = require("../../addon/thread.js")
// All at once: after a reset of the module registry, these would be another copy's, and end with that.
const channel = require("./channel.js")
const relay = require("./relay.js")
const { Client } = require("./client.js")
const { Outbox } = require("./outbox.js")
const { Peer } = require("./peer.js")
const { PRIMARY, role } = require("./role.js")

/** The way from this thread to the primary, shared by all its mutexes, and what of it is the process's. */
let client, line

// No mutex is open and no call waits, so the process need not keep this copy of the package.
port.onDetach(() => {
    line?.close()
    client = line = undefined
})

function begin () {
    if (native.conflict !== undefined)
        throw new errors.MutexError("ERR_SERVER", native.conflict)
    if (role() === PRIMARY)
        return direct()
    return isMainThread ? byChannel() : byMainThread()
}

/** The table is in this process: the primary's, or that of one without a cluster. */
function direct () {
    const asking = new Client((words) => peer.take(words, 0), () => "")
    const peer = new Peer(process.pid, (words) => asking.hear(words, 0))
    return asking
}

function byChannel () {
    const asking = new Client((words) => outbox.post(words), () =>
        "the cluster primary did not answer within 5 s; add require(\"ipc-mutex\") to the program that calls cluster.fork(). " +
        "With PM2, use an lpm: lock instead")
    line = channel.connect((words, from) => asking.hear(words, from))
    const outbox = new Outbox(line.send)
    return asking
}

function byMainThread () {
    const asking = new Client((words) => post(words), () => relay.isAlone()
        ? "the main thread of this process did not answer within 5 s; add require(\"ipc-mutex\") there too: a worker thread reaches " +
          "the cluster primary through it"
        : "the cluster primary did not answer within 5 s; load ipc-mutex there too, and do not block the main thread of this process")
    const post = relay.connect((words, from) => asking.hear(words, from))
    return asking
}

module.exports = {
    connect: () => client ??= begin(),
    /** Where the table is that the primary shares, if it has said so. */
    place: () => client?.place
}
