// Opening connections: many mutexes at the same time, and a server that is busy.
import assert from "node:assert/strict"
import { test } from "node:test"
import Mutex from "../../index.mjs"
import { opened } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { redis } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"

watchLeaks()

/** No renewal pings the server during a test. */
const PARAMS = { ttl: 600, connect_timeout: 6 }

const many = (server) => Array.from({ length: 200 }, (_, number) => new Mutex(server.url(`lock-${number}`, PARAMS)))

/**
 * Resolves when the server has heard nothing of the process for so long that it is asked again whether it is there.
 * That takes a second from when the process has read the last answer. Redis counts whole seconds, so an `idle` of 3 proves only two.
 */
const silence = (server) => waitFor(async () => (await server.admin.clients()).every(({ idle }) => Number(idle) >= 3), { what: "some silence" })

test("mutexes that open at the same time ask once for all whether the server is there", async (t) => {
    const server = await redis(t)
    await opened(t, server.url("first", PARAMS))
    await silence(server)
    const before = await server.admin.commandCounts()
    const mutexes = many(server)
    await Promise.all(mutexes.map((mutex) => mutex.open()))
    const { ping = 0 } = await server.admin.commandCounts()
    assert.ok(ping - (before.ping ?? 0) <= 4, `${ping} pings, before ${before.ping}`)
    await Promise.all(mutexes.map((mutex) => mutex.close()))
})

test("mutexes that open at the same time on a server that is silent are all told so, and open when it speaks again", async (t) => {
    const server = await redis(t)
    await opened(t, server.url("first", PARAMS))
    await silence(server)
    await server.pause()
    const mutexes = many(server)
    const outcomes = await Promise.allSettled(mutexes.map((mutex) => mutex.open()))
    assert.deepEqual([ ...new Set(outcomes.map(({ reason }) => reason?.code)) ], [ "ERR_CONNECT" ])
    await server.resume()
    await Promise.all(mutexes.map((mutex) => mutex.open()))
    await mutexes[0].acquire()
    await Promise.all(mutexes.map((mutex) => mutex.close()))
})

test("a connection that is made again while the server runs a long script gets its name and its channel", async (t) => {
    const server = await redis(t)
    // With this option, the addon's thread has all connections.
    const mutex = new Mutex(server.url("foo", { ttl: 600 }), { credentials: () => ({ password: server.password }) })
    t.after(() => mutex.close())
    await mutex.open()
    await mutex.lock()
    const { admin } = server
    await admin.command("CONFIG", "SET", "lua-time-limit", 10)
    const long = "local function now () local t = redis.call('TIME') return t[1] + t[2] / 1e6 end local since = now() repeat until now() > since + 3"
    // In one transaction, so that the new connection cannot come before the script.
    for (const words of [ [ "MULTI" ], [ "CLIENT", "KILL", "TYPE", "pubsub" ], [ "EVAL", long, 0 ], [ "EXEC" ] ])
        await admin.command(...words)
    await waitFor(async () => /name=ipc-mutex.* sub=1/.test(await admin.command("CLIENT", "LIST")), { what: "a connection that hears of thefts" })
})
