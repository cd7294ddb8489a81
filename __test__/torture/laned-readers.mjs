// Shows that the torture reaches shared locks on the express lane of Redis.
import { createRequire } from "node:module"

/** Calls `listener` for each request for a shared lock that goes by the lane. Does nothing in a client of another release. */
export function onLanedReader (listener) {
    if (process.env.TORTURE_RELEASE)
        return
    const require = createRequire(import.meta.url), { LANE, REQUEST } = require("../../lib/addon/codes.js")
    const native = require("../../lib/addon/native.js"), { remoteRequest } = native
    native.remoteRequest = (...args) => {
        const way = remoteRequest(...args), flags = args[3]
        if (way !== undefined && way !== LANE.NO_LINE && (flags & REQUEST.SHARED) !== 0 && flags < REQUEST.PERMITS)
            listener()
        return way
    }
}
