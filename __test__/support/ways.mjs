// Records whether the calls for locks on a server go by the express lane or by the addon's runtime.
import { createRequire } from "node:module"

const native = createRequire(import.meta.url)("../../lib/addon/native.js")

/** Which way the calls of this thread went, oldest first: "lane", "runtime", or "no line" for the runtime because there is no connection. */
export const ways = []

for (const name of [ "remoteRequest", "remoteJobRequest", "remoteRelease" ]) {
    const call = native[name]
    native[name] = (...args) => {
        const way = call(...args)
        ways.push(way === undefined ? "runtime" : way === 1 ? "no line" : "lane")
        return way
    }
}
