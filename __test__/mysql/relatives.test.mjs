// What TiDB, Vitess, Aurora and proxies do otherwise, imitated by a relay before a real server.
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

const errorPacket = (code, message) => Buffer.concat([ Buffer.of(0xff, code & 255, code >> 8), Buffer.from(`#HY000${message}`) ])

for (const [ code, message ] of [
    [ 1105, "target: app.-.primary: primary is not serving, there may be a reparent operation in progress" ],
    [ 1105, "The last transaction was aborted due to Zero Downtime Restart. Please retry." ],
    [ 1041, "Transaction throttled" ],
    [ 9501, "Timed-out waiting to acquire database connection" ],
    [ 8022, "KV error safe to retry" ],
    [ 8027, "Information schema is out of date" ],
    [ 8028, "Information schema is changed" ],
    [ 9002, "TiKV server timeout" ],
    [ 9003, "TiKV server is busy" ],
    [ 9004, "Resolve lock timeout" ],
    [ 9005, "Region is unavailable" ],
    [ 9007, "Write conflict" ]
])
    test(`a call waits through error ${code}, "${message}"`, async (t) => {
        const proxy = await relay(t), locks = manager(t, server, {}, proxy.port)
        await cycle(locks)
        let failures = 0
        proxy.rewrite = () => ++failures && errorPacket(code, message)
        const waiting = cycle(locks, "patient")
        await Promise.race([ waiting, waitFor(() => failures > 2) ])
        proxy.rewrite = undefined
        assert.ok(await waiting)
    })

for (const [ code, message ] of [
    [ 1105, "direct DDL is disabled" ],
    [ 8025, "entry too large" ],
    [ 9005, "Session trying to reach HG 1 while locked on HG 0" ],
    [ 9006, "ProxySQL Error: connection is locked to hostgroup 0 but trying to reach hostgroup 1" ]
])
    test(`a call rejects at error ${code}, "${message}"`, async (t) => {
        const proxy = await relay(t), locks = manager(t, server, {}, proxy.port)
        await cycle(locks)
        proxy.rewrite = () => errorPacket(code, message)
        await assert.rejects(locks.query(), { code: "ERR_SERVER" })
        proxy.rewrite = undefined
    })

test("a sharded keyspace of Vitess is refused, unless the URL has grace=0; an unsharded one is not", async (t) => {
    const proxy = await relay(t), { admin, database } = server, locks = (params) => manager(t, server, params, proxy.port)
    // Each replacement has the length of its original.
    proxy.screen((request) => {
        for (const [ original, replacement ] of [ [ "@@version", "'-Vitess'" ], [ "SHOW VITESS_SHARDS", "SELECT * FROM shds" ] ])
            if (request.includes(original))
                request.write(replacement, request.indexOf(original))
    })
    assert.ok(await cycle(locks()), "the shards are hidden")
    await admin.query(`CREATE TABLE shds AS SELECT 'other/-80' AS name UNION SELECT 'other/80-' UNION SELECT '${database}/-80'`)
    atEnd(t, () => admin.query("DROP TABLE shds"))
    assert.ok(await cycle(locks()), "only another keyspace is sharded")
    await admin.query(`INSERT INTO shds VALUES ('${database}/80-')`)
    await assert.rejects(cycle(locks()), { code: "ERR_SERVER", message: /several shards: name an unsharded keyspace$/ })
    assert.ok(await cycle(locks({ grace: 0 })))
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
