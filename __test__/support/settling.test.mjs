// settled() does not resolve while any work of a new client is held back.
import assert from "node:assert/strict"
import { test } from "node:test"
import { LockManager } from "../../index.mjs"
import { PATHS, named } from "../redis/bursts.mjs"
import { PATIENT } from "../redis/topology.mjs"
import { opened } from "./contenders.mjs"
import { atEnd } from "./ending.mjs"
import { watchLeaks } from "./leaks.mjs"
import { startProxy } from "./proxy.mjs"
import { redis } from "./servers.mjs"
import { settled } from "./settling.mjs"
import { waitFor } from "./waiting.mjs"

watchLeaks()

const names = named(8)

/** The first script of a probe, as the client sends it. */
const TRIAL = "$8\r\nreturn 1"

/** Starts the wait for a new manager. `hasEnded` says whether `wait` has resolved or rejected. */
function settling (t, server, url) {
    const locks = new LockManager(url), state = { locks, hasEnded: false }
    atEnd(t, () => locks.close())
    state.calls = t.mock.method(locks, "lock").mock
    state.wait = settled(server, url, locks, names).finally(() => { state.hasEnded = true })
    return state
}

/** Withholds the replies to each later connection whose first bytes `matches` accepts. The first connection is the one for calls. */
function freezeLogin (proxy, matches) {
    const seen = new Set()
    proxy.screen((bytes, connection) => {
        if (!seen.has(connection) && seen.size > 0 && matches(bytes))
            connection.freeze()
        seen.add(connection)
    })
}

/** Each holds back one piece of work, until the proxy's `pass()`. */
const OBSTACLES = {
    "the login for renewals": (proxy) => freezeLogin(proxy, (bytes) => !bytes.includes("SUBSCRIBE")),
    "the lane's login": (proxy) => freezeLogin(proxy, (bytes) => bytes.includes("SUBSCRIBE")),
    // The probe's first script fails, so the next burst begins another probe.
    "the probe": (proxy) => proxy.screen((bytes) => bytes.write(bytes.toString("latin1").replaceAll(TRIAL, TRIAL.replace("1", "(")), "latin1"))
}

for (const [ path, params ] of Object.entries(PATHS))
    for (const [ work, holdBack ] of Object.entries(OBSTACLES).filter(([ work ]) => !(params.max_hold && work.includes("lane"))))
        test(`on ${path}, the wait outlasts ${work}, also beside a client that has settled`, async (t) => {
            const server = await redis(t), proxy = await startProxy(server, t), otherUrl = server.url("other", PATIENT)
            await settled(server, otherUrl, await opened(t, otherUrl))
            holdBack(proxy)
            const client = settling(t, server, server.url("", { ...params, db: 1 }, proxy.port))
            await waitFor(() => client.hasEnded || client.calls.callCount() > 10 * names.length, { what: "ten rounds" })
            assert.equal(client.hasEnded, false)
            await proxy.pass()
            await client.wait
        })

for (const [ path, params ] of Object.entries(PATHS))
    test(`on ${path}, a settled client holds nothing, and has ended each probe that it has begun`, async (t) => {
        const server = await redis(t), proxy = await startProxy(server, t)
        let sent = ""
        proxy.screen((bytes) => { sent += bytes })
        await settling(t, server, server.url("", params, proxy.port)).wait
        const [ begun, ended ] = [ TRIAL, "return redis.call('DEL', KEYS[1])" ].map((script) => sent.split(script).length - 1)
        assert.ok(begun > 0)
        assert.equal(ended, begun)
        assert.deepEqual(await server.admin.traces(), [])
    })

test("the wait outlasts the grace period", async (t) => {
    const server = await redis(t), end = performance.now() + 1000
    await server.promote(0)
    await settling(t, server, server.url("", { ...PATIENT, grace: 1 })).wait
    assert.ok(performance.now() >= end, "the wait ended in the grace period")
})

test("a failed call ends the wait with its own error, and is not repeated", async (t) => {
    const server = await redis(t), url = server.url("foo", PATIENT), mutex = await opened(t, url), error = new Error("refused")
    t.mock.method(mutex, "lock").mock.mockImplementationOnce(() => Promise.reject(error))
    await assert.rejects(settled(server, url, mutex), (thrown) => thrown === error)
})
