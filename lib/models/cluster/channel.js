"use strict"

const native = require("../../addon/native.js")
const { process } = require("../../host/realm.js")
const { ASK, ANSWER, encode, decode, isFrame } = require("./frames.js")

/*
 * The channel from a cluster worker to its primary, shared by all who speak over it in this process.
 */

/** The last client number given in this process, whichever copy of the package gave it. */
const LAST_CLIENT = Symbol.for("ipc-mutex: last client of the cluster worker")

/** Who hears the frames for a client, by its number. */
const clients = new Map()
let cut = false

/** What src/binding/cluster.rs takes for a descriptor that is closed, and for none. */
const CLOSED = -2, NONE = -1

/** What the process tells this copy of the package, which it keeps for that, as long as there are clients. */
const LISTENERS = Object.entries({
    // Node.js ends a worker without a primary by a listener for its end, so programs that go on remove all of them. The first here, to be removed first.
    removeListener (_event, listener) {
        if (listener === end)
            process.on("disconnect", end)
    },
    disconnect: end,
    internalMessage (message) {
        if (!isFrame(message))
            return
        const words = decode(message)
        if (words[0] !== 0)
            clients.get(words[0])?.(words, 1)
        else
            for (const hear of [ ...clients.values() ])
                hear(words, 1)
    }
})

/** What could not be sent has not been asked, so nothing that was granted may be relied on any more. */
function end () {
    if (cut)
        return
    cut = true
    native.clusterChannel(CLOSED)
    for (const hear of [ ...clients.values() ])
        hear([ ANSWER.ENDED ], 0)
}

const onsent = (error) => {
    if (error)
        end()
}

/**
 * A new client of the primary.
 * @param {(words: Array<number | string>, from: number) => void} hear gets an array that is a frame from some index on
 * @returns {{ send: (words: Array<number | string | null>) => void, close: () => void }}
 */
function connect (hear) {
    if (clients.size === 0)
        LISTENERS.forEach((each) => process.on(...each))
    // It may have been closed before this copy was loaded.
    if (process.connected)
        native.clusterChannel(process.channel?.fd ?? NONE)
    const client = process[LAST_CLIENT] = (process[LAST_CLIENT] ?? 0) + 1
    clients.set(client, hear)
    const send = (words) => {
        if (process.connected && !cut)
            process.send(encode(client, words), onsent)
        else {
            end()
            hear([ ANSWER.ENDED ], 0)
        }
    }
    return {
        send,
        /** Frees everything of the client. */
        close () {
            send([ ASK.END ])
            clients.delete(client)
            if (clients.size === 0)
                LISTENERS.forEach((each) => process.off(...each))
        }
    }
}

module.exports = { connect }
