// examples/cache, run whole: two instances, with requests in flight at SIGTERM.
import assert from "node:assert/strict"
import { test } from "node:test"
import { manager } from "../support/manager/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { redis } from "../support/servers.mjs"
import { onUnix } from "../support/systems.mjs"
import { waitFor } from "../support/waiting.mjs"
import { startService } from "./services.mjs"
import { standardUrl } from "./urls.mjs"

watchLeaks()

test("a burst beyond maxPending in two instances computes once, and is served through SIGTERM", onUnix, async (t) => {
    const url = standardUrl(await redis(t)), copies = await Promise.all([ 0, 1 ].map(() => startService(t, "cache-copy.mjs", url)))
    const count = (line) => copies.flatMap(({ child }) => child.stdout.split("\n")).filter((each) => each === line).length
    const lock = await manager(t, { url: () => url }).lock("report:42")
    const answers = Promise.all(copies.flatMap((copy) => Array.from({ length: 20 }, () => copy.send("GET", "/reports/42"))))
    await waitFor(() => count("asks for report:42") === 40, { timeout: 120_000, what: "all requests to miss the cache" })
    await copies[0].stop(() => lock.release())
    const [ first, ...others ] = await answers
    assert.deepEqual([ first.status, others ], [ 200, Array(39).fill(first) ])
    assert.deepEqual(await copies[1].send("GET", "/reports/42"), first)
    await copies[1].stop()
    assert.deepEqual([ count("computes report:42"), count("asks for report:42") ], [ 1, 40 ])
})
