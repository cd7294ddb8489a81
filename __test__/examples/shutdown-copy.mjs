// A program of examples/shutdown whose connections may idle for a day, so that a shutdown which waits for one never ends.
// With the flag "slow-database", its reads wait for the key "readable".
import Redis from "ioredis"
import { subscribe, unsubscribe } from "node:diagnostics_channel"
import { setTimeout as sleep } from "node:timers/promises"

const [ file, ...flags ] = process.argv.slice(2)

subscribe("http.server.request.start", function lengthen ({ server }) {
    server.keepAliveTimeout = 24 * 3_600_000
    unsubscribe("http.server.request.start", lengthen)
})

if (flags.includes("slow-database"))
    Redis.prototype.get = async function (key) {
        while (!await this.exists("readable"))
            await sleep(10)
        return this.call("GET", key)
    }

await import(new URL(file, new URL("../../examples/shutdown/", import.meta.url)))
