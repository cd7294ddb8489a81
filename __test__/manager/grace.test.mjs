// A manager on a Redis that withholds its grants.
import { test } from "node:test"
import { LockManager } from "../../index.mjs"
import { PATIENT, timesOutInGrace } from "../redis/topology.mjs"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { redis } from "../support/servers.mjs"

watchLeaks()

test("a timeout of several names has the grace period as its cause, on a distant server too", async (t) => {
    const server = await redis(t)
    const proxy = await startProxy(server, t)
    proxy.delay(20)
    const locks = new LockManager(server.url("", { ...PATIENT, grace: 600 }, proxy.port))
    atEnd(t, () => locks.close())
    await timesOutInGrace({ lock: (options) => locks.lock([ "a", "b" ], options) })
})
