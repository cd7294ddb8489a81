// What hosted services answer while a process connects, imitated in front of a real Redis.
import assert from "node:assert/strict"
import { test } from "node:test"
import { opened } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { redis, redisCluster } from "../support/servers.mjs"
import { settled } from "../support/settling.mjs"
import { waitFor } from "../support/waiting.mjs"
import { PATIENT, contended } from "./topology.mjs"

watchLeaks()

test("every HELLO names version 3", async (t) => {
    const server = await redis(t, { config: [ "slowlog-log-slower-than 0", "slowlog-max-len 1000000" ] })
    const url = server.url("foo", PATIENT)
    await settled(server, url, await opened(t, url))
    const commands = (await server.admin.command("SLOWLOG", "GET", 1_000_000)).map((entry) => entry[3])
    const versions = commands.filter(([ name ]) => name === "HELLO").map(([ , version ]) => version)
    if (versions.length === 0 && await server.admin.majorVersion() < 7)
        return t.skip("this Redis does not log HELLO")
    assert.deepEqual(new Set(versions), new Set([ "3" ]))
})

test("without a replication id in INFO, a demanded grace period fails the login, and the default one each lock", async (t) => {
    const server = await redisCluster(t, { primaries: 1, replicas: 0 })
    const proxy = await startProxy(server, t)
    proxy.translate((bytes) => Buffer.from(bytes.toString("latin1").replaceAll("master_replid", "another_field"), "latin1"))
    const open = (grace) => opened(t, server.url("foo", { ...PATIENT, grace }, proxy.port))
    const message = /INFO has no replication id: set grace=0/
    await assert.rejects(open(10), { code: "ERR_SERVER", message })
    await assert.rejects((await open(undefined)).lock(), { code: "ERR_SERVER", message })
    await (await open(0)).withLock(() => {})
})

test("a server without INFO and CLIENT hands locks over, and names grace if that is demanded", async (t) => {
    const server = await redis(t, { config: [ "rename-command INFO \"\"", "rename-command CLIENT \"\"" ] })
    await (await contended(t, server, "foo")).handOver()
    await assert.rejects(opened(t, server.url("foo", { ...PATIENT, grace: 10 })), { code: "ERR_SERVER", message: /refuses INFO: set grace=0/ })
})

test("Upstash's connection limit is ERR_CONNECT, and a waiting call outlasts it", async (t) => {
    const server = await redis(t, { password: true })
    const proxy = await startProxy(server, t)
    const mutex = await opened(t, server.url("foo", PATIENT, proxy.port))
    proxy.lie(() => Buffer.from("-ERR max concurrent connections exceeded\r\n"))
    proxy.reset()
    await assert.rejects(opened(t, server.url("foo", { ...PATIENT, ttl: 601 }, proxy.port)), { code: "ERR_CONNECT", message: /no connection left/ })
    const before = proxy.accepted, granted = mutex.withLock(() => "granted")
    await Promise.race([ granted, waitFor(() => proxy.accepted > before + 2, { what: "further attempts" }) ])
    await proxy.pass()
    assert.equal(await granted, "granted")
})
