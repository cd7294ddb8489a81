// A process of the service in examples/redlock. It records its work in a history, and can be told to stay inside its lock.
import { subscribe } from "node:diagnostics_channel"
import { pathToFileURL } from "node:url"
import Redis from "ioredis"
import { History } from "../support/history.mjs"

const [ server, file ] = process.argv.slice(2)
const history = new History({ file }), { get, set } = Redis.prototype, owner = String(process.pid)
let received = 0, mustHang = false, http
subscribe("http.server.request.start", (message) => {
    received++
    http = message.server
})

// The work of a request lasts from its read of the balance to the answer to its write.
Redis.prototype.get = async function (key) {
    if (mustHang) {
        process.send({ name: "inside" })
        await new Promise(() => {})
    }
    history.ask(key, owner)
    history.grant(key, owner)
    return await get.call(this, key)
}
Redis.prototype.set = async function (key, value) {
    await set.call(this, key, value)
    history.release(key, owner)
}

process.on("message", ({ hang = mustHang }) => {
    mustHang = hang
    process.send({ name: "state", received, isListening: http?.listening })
})
process.channel.unref()

await import(pathToFileURL(server))
