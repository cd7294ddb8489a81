// When a connection of the express lane counts as idle, on a clock that the test moves.
import assert from "node:assert/strict"
import { EventEmitter } from "node:events"
import { createRequire } from "node:module"
import { test } from "node:test"

const require = createRequire(import.meta.url)
let time = 0, due
Object.assign(require("../../lib/host/timing.js"), { now: () => time, setTimeout: (call) => due = call, clearTimeout: () => { due = undefined } })
const { onSilence } = require("../../lib/models/server/silence.js")

function watched () {
    const socket = Object.assign(new EventEmitter(), { bytesRead: 0, silences: 0 })
    onSilence(socket, 100, () => socket.silences++)
    return socket
}

function pass (span) {
    const call = due
    due = undefined
    time += span
    call?.()
}

test("a socket is silent once, and only after its last bytes", () => {
    const socket = watched()
    for (let look = 0; look < 50; look++) {
        socket.bytesRead += look % 8 === 0 ? 1 : 0
        pass(10)
    }
    assert.equal(socket.silences, 0)
    for (let look = 0; look < 50; look++)
        pass(10)
    assert.equal(socket.silences, 1)
})

test("bytes from before a freeze of the process are old after it", () => {
    const socket = watched()
    socket.bytesRead++
    pass(1000)
    assert.equal(socket.silences, 1)
})

test("a closed socket leaves no timer", () => {
    watched().emit("close")
    assert.equal(due, undefined)
})
