// Users, roles and tokens of etcd that change while locks are held, waited for and given back.
import assert from "node:assert/strict"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { test } from "node:test"
import { opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { base64, etcd, noLeftovers } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { startFront } from "./front.mjs"

watchLeaks()

/** So long that a machine which stands still for seconds loses no hold. */
const params = { ttl: 8, connect_timeout: 30 }
const certs = fileURLToPath(new URL("../support/certs", import.meta.url))
const JWT = `jwt,pub-key=${join(certs, "server.pem")},priv-key=${join(certs, "server-key.pem")},sign-method=ES256,ttl=10m`

const keysOf = (id) => ({ key: base64(`IPC-Mutex-RPM-${id}-`), range_end: base64(`IPC-Mutex-RPM-${id}.`) })
const SECRET = "bob-secret"
const AS_BOB = { user: "bob", password: SECRET }

/** A server with user bob, and his rights on locks of these names to give and to take away. */
async function withBob (t, ...ids) {
    const server = await etcd(t, { password: true, params })
    const { admin } = server
    const grant = (id) => admin.call("/v3/auth/role/grant", { name: "few", perm: { permType: "READWRITE", ...keysOf(id) } })
    const revoke = (id) => admin.call("/v3/auth/role/revoke", { role: "few", ...keysOf(id) })
    await admin.call("/v3/auth/role/add", { name: "few" })
    await admin.call("/v3/auth/user/add", { name: "bob", password: SECRET })
    await admin.call("/v3/auth/user/grant", { user: "bob", role: "few" })
    for (const id of ids)
        await grant(id)
    return { server, grant, revoke }
}

/** Whether the server wants rights on all keys of a lease from whoever renews it. */
async function guardsLeases ({ admin }) {
    const [ , minor, patch ] = (await admin.call("/v3/maintenance/status")).version.split(".").map(Number)
    return patch >= ({ 4: 42, 5: 28, 6: 9 }[minor] ?? 0)
}

for (const [ kind, config ] of [ [ "signed", [ "--auth-token", JWT ] ], [ "simple", [] ] ])
    test(`changes of users and roles are nobody's concern, with ${kind} tokens`, async (t) => {
        const server = await etcd(t, { password: true, config, params })
        const url = server.url("foo")
        const holder = await opened(t, url)
        const waiter = await opened(t, server.url("foo", { connect_timeout: 31 }))
        const idle = await opened(t, server.url("bar"))
        const lock = await holder.lock()
        const waiting = waiter.lock()
        await pending(holder, 1)
        const { admin } = server
        for (const name of [ "one", "two", "three" ]) {
            await admin.call("/v3/auth/role/add", { name })
            await admin.call("/v3/auth/user/add", { name, password: "x" })
            await admin.call("/v3/auth/user/grant", { user: name, role: name })
            await (await idle.lock()).release()
            assert.equal(await holder.tryAcquire(), false)
        }
        // Longer than a lease: it is renewed with the new token as well.
        const end = performance.now() + 1500 * params.ttl
        await waitFor(() => lock.signal.aborted || performance.now() > end, { timeout: 60_000 })
        assert.equal(lock.signal.aborted, false)
        await lock.release()
        await (await waiting).release()
        for (const mutex of [ holder, waiter, idle ])
            await mutex.close()
        await noLeftovers(server, { timeout: 60_000 })
    })

test("a signed token is replaced while no new connection can be made", async (t) => {
    const server = await etcd(t, { password: true, config: [ "--auth-token", JWT ], params })
    const proxy = await startProxy(server, t)
    const holder = await opened(t, server.url("foo", {}, proxy.port))
    const lock = await holder.lock()
    await proxy.refuse()
    await server.admin.call("/v3/auth/role/add", { name: "one" })
    const end = performance.now() + 1500 * params.ttl
    await waitFor(() => lock.signal.aborted || performance.now() > end, { timeout: 60_000 })
    assert.equal(lock.signal.aborted, false)
    await lock.release()
    await holder.close()
})

test("authentication that is switched off, and on again, costs no hold", async (t) => {
    const server = await etcd(t, { password: true, params })
    const { admin } = server
    const mutex = await opened(t, server.url("foo"))
    const lock = await mutex.lock()
    const lasts = async () => {
        const end = performance.now() + 1500 * params.ttl
        await waitFor(() => lock.signal.aborted || performance.now() > end, { timeout: 60_000 })
        assert.equal(lock.signal.aborted, false)
        const other = await opened(t, server.url("bar"))
        await other.withLock(() => {})
        await other.close()
    }
    await admin.call("/v3/auth/disable")
    await lasts()
    admin.login()
    await admin.call("/v3/auth/enable")
    await lasts()
    await lock.release()
    await mutex.close()
})

test("a lock that is given back while its user has no right to do so is free when the right is back", async (t) => {
    const { server, grant, revoke } = await withBob(t, "foo")
    for (const shared of [ false, true ]) {
        // A release is tried for so long before it is told.
        const mutex = await opened(t, server.url("foo", { connect_timeout: 10 }, AS_BOB))
        const other = await opened(t, server.url("foo"))
        const lock = await mutex.lock({ shared })
        const waiting = other.lock()
        await pending(other, 1)
        await revoke("foo")
        await assert.rejects(lock.release(), { code: "ERR_AUTH" })
        await grant("foo")
        await (await waiting).release()
        await (await mutex.lock({ shared })).release()
        await mutex.close()
        await other.close()
    }
    await noLeftovers(server, { timeout: 60_000 })
})

test("a waiter that was refused for want of rights leaves no place in the queue when they are back", async (t) => {
    const { server, grant, revoke } = await withBob(t, "foo")
    for (const shared of [ false, true ]) {
        const mutex = await opened(t, server.url("foo", {}, AS_BOB))
        const other = await opened(t, server.url("foo"))
        const lock = await other.lock()
        const waiting = assert.rejects(mutex.lock({ shared }), { code: "ERR_AUTH" })
        await pending(other, 1)
        await revoke("foo")
        await server.admin.remove("IPC-Mutex-RPM-foo-lock") // wakes it
        await waiting
        if (!await guardsLeases(server))
            assert.equal((await other.query()).pending.length, 1)
        await grant("foo")
        await pending(other, 0)
        await lock.release().catch(() => {})
        await (await other.lock()).release()
        await mutex.close()
        await other.close()
    }
    await noLeftovers(server, { timeout: 60_000 })
})

test("rights on one lock that are taken away cost that one, and no other where the server allows that", async (t) => {
    const { server, revoke } = await withBob(t, "good", "bad", "fine")
    const [ good, bad, fine ] = await Promise.all([ "good", "bad", "fine" ].map((id) => opened(t, server.url(id, {}, AS_BOB))))
    const locks = [ await good.lock(), await fine.lock({ shared: true }) ]
    const lost = await bad.lock()
    await revoke("bad")
    await waitFor(() => lost.signal.aborted, { timeout: 60_000, what: "the hold that cannot be proven to be lost" })
    if (await guardsLeases(server)) {
        await waitFor(() => locks.every(({ signal }) => signal.aborted), { timeout: 60_000, what: "the others to be lost with their lease" })
        return waitFor(() => good.withLock(() => true).catch(() => false), { timeout: 60_000, what: "a new lease" })
    }
    const end = performance.now() + 1000 * params.ttl
    await waitFor(() => performance.now() > end || locks.some(({ signal }) => signal.aborted), { timeout: 60_000 })
    for (const lock of locks) {
        assert.equal(lock.signal.aborted, false)
        await lock.release()
    }
    for (const mutex of [ good, bad, fine ])
        await mutex.close()
})

test("a call that is denied leaves nothing to clear away", { timeout: 200_000 }, async (t) => {
    const { server } = await withBob(t)
    const mutex = await opened(t, server.url("denied", { connect_timeout: 300 }, AS_BOB))
    await assert.rejects(mutex.lock(), { code: "ERR_AUTH" })
    // It would wait for that.
    await mutex.close()
    await noLeftovers(server)
})

test("every message after the login shows the token, as etcd demands of renewals since 3.4.42, 3.5.28 and 3.6.9", async (t) => {
    const server = await etcd(t, { password: true, params })
    const seen = new Map()
    const port = await startFront(server, t, ({ method, headers }) => { seen.set(method, seen.get(method) !== false && headers.token !== undefined) })
    const mutex = await opened(t, server.url("foo", {}, port))
    await mutex.withLock(() => waitFor(() => seen.has("LeaseKeepAlive") && seen.has("Watch"), { timeout: 60_000 }))
    await mutex.close()
    assert.deepEqual([ ...seen ].filter(([ , hasToken ]) => !hasToken).map(([ method ]) => method), [ "Status", "Authenticate" ])
})

test("a user hands a lock to, and shares one with, a process that has locks on which it has no rights", async (t) => {
    const { server } = await withBob(t, "common")
    const urls = [ server.url("common", {}, AS_BOB), server.url("other"), server.url("common"), server.url("theirs"), server.url("theirs", { ttl: 7 }) ]
    const [ bob, other, common, theirs, third ] = await Promise.all(urls.map((url) => opened(t, url)))
    const kept = await other.lock()
    const first = await bob.lock()
    const waiting = common.lock()
    await pending(bob, 1)
    await first.release()
    await (await waiting).release()
    // The last two join readers of other processes, so they bring the leases that all readers renew.
    const readers = []
    for (const mutex of [ bob, third, common, theirs ])
        readers.push(await mutex.lock({ shared: true }))
    const leases = (await server.admin.keys()).filter(({ key }) => key.endsWith("-lock")).map(({ lease }) => lease)
    assert.equal(new Set(leases).size, 3)
    for (const lock of [ kept, ...readers ])
        await lock.release()
})

test("a message that is refused for its old token leaves nothing behind", async (t) => {
    const { server } = await withBob(t, "foo")
    const mutex = await opened(t, server.url("foo", {}, AS_BOB))
    await mutex.withLock(() => {})
    // That ends his tokens.
    await server.admin.call("/v3/auth/user/changepw", { name: "bob", password: SECRET })
    await mutex.withLock(() => {})
    assert.deepEqual((await server.admin.keys()).map(({ key }) => key), [])
})
