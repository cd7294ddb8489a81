// A backlog of calls for free locks, as after an outage, on the servers that a process asks only a few things at a time.
import assert from "node:assert/strict"
import { test } from "node:test"
import { Mutex } from "../../index.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { consul, postgres } from "../support/servers.mjs"

watchLeaks()

const COUNT = 1000

for (const [ name, start ] of Object.entries({ consul, postgres }))
    test(`${name}: releases do not wait until all other locks are taken`, async (t) => {
        const server = await start(t, { params: { ttl: 600, connect_timeout: 120 } })
        // In this thread, so that nothing is granted while this test stands still.
        const proxy = await startProxy(server, t)
        const mutexes = Array.from({ length: COUNT }, (_, at) => new Mutex(server.url(`foo${at}`, {}, proxy.port)))
        await Promise.all(mutexes.map((mutex) => mutex.open()))
        proxy.delay(5)
        let held = 0, most = 0
        await Promise.all(mutexes.map(async (mutex) => {
            await mutex.acquire()
            most = Math.max(most, ++held)
            await mutex.release()
            held--
        }))
        await Promise.all(mutexes.map((mutex) => mutex.close()))
        assert.ok(most < COUNT / 2, `${most} were held at once`)
    })
