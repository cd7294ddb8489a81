// What TiDB and Vitess do otherwise, imitated by a relay before a real server.
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { LockManager } from "../../index.mjs"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { mysql } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { cycle, manager, setGlobal } from "./managers.mjs"

watchLeaks()
const server = await mysql(after)

/** A relay that replaces the payload of the first packet of each reply by what `relay.rewrite` makes of it. */
async function relay (t) {
    const proxy = await startProxy(server)
    atEnd(t, () => proxy.close())
    proxy.translate((data) => {
        const end = 4 + data.readUIntLE(0, 3), payload = data[3] === 1 && proxy.rewrite?.(data.subarray(4, end))
        if (!payload)
            return data
        const header = Buffer.from(data.subarray(0, 4))
        header.writeUIntLE(payload.length, 0, 3)
        return Buffer.concat([ header, payload, data.subarray(end) ])
    })
    return proxy
}

test("an insert id without a changed row is no grant", async (t) => {
    const proxy = await relay(t), locks = manager(t, server, {}, proxy.port)
    await cycle(locks)
    await manager(t, server).lock("taken")
    let forged = 0
    // An OK packet begins with 0, the count of rows, and the insert id.
    proxy.rewrite = (payload) => payload.readUInt16LE(0) === 0 && payload[2] <= 1 && ++forged && Buffer.concat([ Buffer.of(0, 0, 99), payload.subarray(3) ])
    assert.equal(await locks.tryLock("taken"), null)
    assert.ok(forged > 0)
})

test("no swap sets a constant insert id, which TiDB would report for a branch that is not taken", async (t) => {
    const proxy = await relay(t), locks = manager(t, server, {}, proxy.port), starts = []
    proxy.screen((request) => starts.push(...request.toString().match(/(?<=LAST_INSERT_ID\()\w+(\))?/g) ?? []))
    await cycle(locks)
    assert.ok(starts.length > 0)
    assert.deepEqual(starts.filter((argument) => /^\d+\)/.test(argument)), [])
})

test("error 1105 is an outage if it reports a failover, and otherwise a refusal", async (t) => {
    const proxy = await relay(t), locks = manager(t, server, {}, proxy.port)
    const failure = (message) => Buffer.concat([ Buffer.of(0xff, 1105 & 255, 1105 >> 8), Buffer.from(`#HY000${message}`) ])
    await cycle(locks)
    let failures = 0
    proxy.rewrite = () => ++failures && failure("target: app.-.primary: primary is not serving, there may be a reparent operation in progress")
    const waiting = cycle(locks, "patient")
    await Promise.race([ waiting, waitFor(() => failures > 2) ])
    proxy.rewrite = undefined
    assert.ok(await waiting)

    proxy.rewrite = () => failure("direct DDL is disabled")
    await assert.rejects(locks.query(), { code: "ERR_SERVER" })
    proxy.rewrite = undefined
})

/** Each begins a fault in which `SELECT 1` still succeeds, and resolves with the function that ends it. */
const HALF_OUTAGES = {
    "is read-only": async (t) => {
        await setGlobal(t, server, "read_only", true)
        return () => server.admin.query("SET GLOBAL read_only = false")
    },
    "serves no table": async (_, proxy) => {
        // The server's own error about a missing table becomes 1047, "not ready".
        const missing = Buffer.of(0xff, 1146 & 255, 1146 >> 8, 0x23)
        proxy.translate((data) => {
            if (data.includes(missing))
                data.writeUInt16LE(1047, data.indexOf(missing) + 1)
            return data
        })
        await server.admin.query("RENAME TABLE ipc_mutex_records TO hidden")
        return () => server.admin.query("RENAME TABLE hidden TO ipc_mutex_records")
    }
}

for (const [ state, begin ] of Object.entries(HALF_OUTAGES)) {
    test(`an outage lasts while the server ${state}`, async (t) => {
        const proxy = await relay(t), locks = manager(t, server, {}, proxy.port), events = []
        await cycle(locks)
        for (const event of [ "disconnect", "reconnect" ])
            locks.on(event, () => events.push(event))
        const end = await begin(t, proxy)
        await assert.rejects(locks.query(), { code: "ERR_CONNECT" })
        const before = proxy.accepted
        await waitFor(() => proxy.accepted > before + 6 || events.length > 1, { what: "further logins" })
        const during = [ ...events ]
        await end()
        assert.deepEqual(during, [ "disconnect" ])
        await waitFor(() => events.length > 1, { what: "the reconnect" })
        await cycle(locks)
        assert.deepEqual(events, [ "disconnect", "reconnect" ])
    })
}

test("the URLs of hosted services get advice of their own", () => {
    assert.throws(() => new LockManager("mysql://app:secret@db/app@primary"), { code: "ERR_INVALID_URL", message: /^invalid database.*remove "@primary"/ })
    assert.throws(() => new LockManager("mysql://app:secret@db/app?ssl=Amazon RDS"), { code: "ERR_INVALID_URL", message: /Amazon's bundle.*ca=/ })
})
