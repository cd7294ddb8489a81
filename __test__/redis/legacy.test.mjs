// Old processes (1.1.2) and new ones on one Redis lock.
import assert from "node:assert/strict"
import { test } from "node:test"
import { fewest } from "../support/fewest.mjs"
import { testLegacy, testLegacyCrowd } from "../servers/legacy.mjs"
import { contender, freed, opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { legacy } from "../support/legacy.mjs"
import { startProxy } from "../support/proxy.mjs"
import { redis } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"

watchLeaks()

const KEY = "foo/lock.IPC-Mutex-rpm"

testLegacy(redis, { seesSince: true })
testLegacyCrowd(redis, { rounds: 3 })

test("a new process follows an old one that died, when its key runs out", async (t) => {
    const server = await redis(t)
    const mutex = await opened(t, server.url("foo", { ttl: 60, connect_timeout: 60 }))
    const value = String(Date.now())
    await server.admin.command("SET", KEY, value, "PX", 600_000, "NX")
    let isGranted = false
    const waiting = mutex.lock().finally(() => { isGranted = true })
    await pending(mutex, 1)
    const scripts = async () => (await server.admin.commandCounts()).evalsha ?? 0
    const before = await scripts()
    await waitFor(async () => await scripts() >= before + 3, { what: "three polls" })
    assert.deepEqual([ isGranted, await server.admin.command("GET", KEY) ], [ false, value ])
    await server.admin.command("PEXPIRE", KEY, 100)
    await (await waiting).release()
})

test("only the first of many waiters polls while an old process holds", async (t) => {
    const server = await redis(t)
    const other = legacy(server)
    t.after(() => other.close())
    const url = server.url("foo", { ttl: 60 })
    const proxies = await Promise.all(Array.from({ length: 5 }, () => startProxy(server, t)))
    const children = await Promise.all(proxies.map(({ port }) => contender(t, server.url("foo", { ttl: 60 }, port))))
    const mutex = await opened(t, url)
    await other.acquire("foo")
    await server.admin.command("PEXPIRE", KEY, 600_000) // an old hold lasts ten seconds, which the rest may take
    for (const [ index, child ] of children.entries()) {
        await child.send({ do: "lock" })
        await pending(mutex, index + 1)
    }
    const ratio = await fewest(2, async () => {
        const sent = proxies.map(({ bytes }) => bytes.requests)
        const before = (await server.admin.commandCounts()).evalsha
        await waitFor(async () => (await server.admin.commandCounts()).evalsha >= before + 30)
        const [ first, ...others ] = proxies.map(({ bytes }, index) => bytes.requests - sent[index])
        return others.reduce((sum, bytes) => sum + bytes) / first
    })
    assert.ok(ratio < 2, `the four other waiters sent ${ratio} times as much as the first`)
    await server.admin.command("DEL", KEY)
    for (const child of children) {
        await child.message("held")
        await freed(child)
    }
})

test("a waiter behind a crowd that has died polls as the first one, and follows an old process", async (t) => {
    const server = await redis(t)
    const other = legacy(server)
    t.after(() => other.close())
    const url = server.url("foo", { ttl: 60 })
    const mutex = await opened(t, url)
    const children = await Promise.all(Array.from({ length: 4 }, () => contender(t, url)))
    await other.acquire("foo")
    await server.admin.command("PEXPIRE", KEY, 600_000)
    for (const [ index, child ] of children.entries()) {
        await child.send({ do: "lock" })
        await pending(mutex, index + 1)
    }
    for (const child of children)
        await child.kill()
    const waiting = mutex.lock()
    await pending(mutex, 5)
    const before = (await server.admin.commandCounts()).evalsha
    // A fifth waiter polls every ten seconds or less often.
    await waitFor(async () => (await server.admin.commandCounts()).evalsha >= before + 20, { what: "twenty polls" })
    await server.admin.command("DEL", KEY)
    await (await waiting).release()
})
