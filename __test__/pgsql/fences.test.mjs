// The two ways to fence an old primary that stays up: a restart with standby.signal, and default_transaction_read_only.
// time limit: 300 s
import assert from "node:assert/strict"
import { once } from "node:events"
import { writeFile } from "node:fs/promises"
import { connect, createServer } from "node:net"
import { join } from "node:path"
import { after, test } from "node:test"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { manager } from "../support/manager/world.mjs"
import { postgres } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { PATIENT } from "../support/world.mjs"

watchLeaks()
const [ old, next ] = await Promise.all([ 0, 1 ].map(() => postgres(after, { database: "postgres", mayCreate: true })))
const DEMAND = { target_session_attrs: "read-write" }, TABLE = "postgres+table"
const KINDS = [ [ "advisory", "postgres+advisory" ], [ "pooled", "postgres+advisory", { pooler: "transaction" } ], [ "table", TABLE ] ]
let count = 0

/** A manager whose own `connect_timeout` gives it connections of its own. */
function at (t, hosts, scheme, parameters) {
    const place = `${old.user}@${hosts.map(({ port }) => `127.0.0.1:${port}`).join(",")}/postgres`
    const query = new URLSearchParams({ ...PATIENT, sslmode: "disable", idle_timeout: 0, connect_timeout: 60 + ++count / 1000, ...parameters })
    return manager(t, { url: () => `${scheme}://${place}?${query}` })
}

async function setDefault (value) {
    await old.configure("default_transaction_read_only", value)
    // The postmaster has signalled all sessions before it serves a later login, and a session reloads before its next statement.
    await waitFor(async () => {
        old.admin.disconnect()
        return (await old.admin.query("SHOW default_transaction_read_only"))[0][0] === value
    }, { what: "the reload" })
}

async function fence (t) {
    await setDefault("on")
    atEnd(t, () => setDefault("off"))
}

/** Imitates PgBouncer 1.26, which sets the default of its pool's first session on each later one, before the client's first message. */
async function rememberingPooler (t) {
    const sql = Buffer.from("SET default_transaction_read_only = off\0"), set = Buffer.concat([ Buffer.from("Q"), Buffer.of(0, 0, 0, sql.length + 4), sql ])
    const READY = "Z\0\0\0\x05I"
    const relay = createServer({ noDelay: true }, (client) => {
        const onward = connect({ host: old.host, port: old.port, noDelay: true })
        let greeting, bytes = Buffer.alloc(0)
        client.on("error", () => {}).on("close", () => onward.destroy()).pipe(onward)
        onward.on("error", () => {}).on("close", () => client.end()).on("data", function collect (more) {
            bytes = Buffer.concat([ bytes, more ])
            if (!bytes.toString("latin1").endsWith(READY))
                return
            if (greeting === undefined) {
                [ greeting, bytes ] = [ bytes, Buffer.alloc(0) ]
                onward.write(set)
            }
            else {
                client.write(greeting)
                onward.off("data", collect).pipe(client)
            }
        })
    })
    await once(relay.listen(0, "127.0.0.1"), "listening")
    atEnd(t, () => relay.close())
    return relay.address()
}

test("after a restart with standby.signal, no URL gets a lock on the old primary, which stays readable", async (t) => {
    const server = await postgres(t, { database: "postgres", mayCreate: true, replicated: true })
    for (const [ kind, scheme, own ] of KINDS) {
        const locks = at(t, [ server ], scheme, own)
        await locks.withLock(kind, () => {})
        await locks.close()
    }
    await writeFile(join(server.data, "standby.signal"), "")
    await server.stop()
    await server.start()
    assert.equal((await server.admin.query("SELECT count(*) FROM ipc_mutex.records")).length, 1)
    for (const [ kind, scheme, own ] of KINDS) {
        await at(t, [ next ], scheme, own).lock(`signal ${kind}`)
        assert.equal(await at(t, [ server, next ], scheme, own).tryLock(`signal ${kind}`), null)
        for (const parameters of [ {}, { target_session_attrs: "any" } ])
            await assert.rejects(at(t, [ server ], scheme, { ...own, ...parameters }).tryLock(kind), { code: "ERR_SERVER", message: /replica/ })
    }
})

for (const [ kind, scheme, own ] of KINDS)
    test(`${kind}: a pooler that switches the read-only default off hides no fence`, async (t) => {
        const pooler = await rememberingPooler(t), name = `hidden ${kind}`
        await at(t, [ next ], scheme, own).lock(name)
        const early = at(t, [ pooler ], scheme, { ...own, ...DEMAND })
        assert.equal(await early.withLock(name, () => "ran"), "ran")
        await early.close()
        await fence(t)
        assert.equal(await at(t, [ pooler, next ], scheme, own).tryLock(name), null)
        await assert.rejects(at(t, [ pooler ], scheme, { ...own, ...DEMAND }).open(), { code: "ERR_SERVER", message: /read-only/ })
    })

test("a table's open connections move to the next host at a fence, unless the URL ignores fences", async (t) => {
    const moving = [ at(t, [ old, next ], TABLE), at(t, [ await rememberingPooler(t), next ], TABLE) ]
    const staying = [ at(t, [ old ], TABLE), at(t, [ old, next ], TABLE, { target_session_attrs: "any" }) ]
    await at(t, [ next ], TABLE).reserve("seat", 600_000, { owner: "next" })
    await staying[0].reserve("seat", 600_000, { owner: "old" })
    const owners = (managers) => Promise.all(managers.map(async (locks) => (await locks.reservation("seat")).owner))
    assert.deepEqual(await owners([ ...moving, ...staying ]), [ "old", "old", "old", "old" ])
    await fence(t)
    assert.deepEqual(await owners([ ...moving, ...staying ]), [ "next", "next", "old", "old" ])
})

test("a call that a fence rejects has written nothing, and the manager works once the fence is lifted", async (t) => {
    const locks = at(t, [ old ], TABLE, DEMAND)
    await locks.reserve("before", 600_000)
    await fence(t)
    await assert.rejects(locks.reserve("fenced", 600_000, { timeout: 1000 }), { code: /^ERR_(CONNECT|TIMEOUT)$/ })
    assert.deepEqual(await old.admin.query("SELECT key FROM ipc_mutex.records WHERE id LIKE '%fenced%'"), [])
    await setDefault("off")
    assert.equal(await locks.withLock("after", () => "ran"), "ran")
})

test("a list of hosts works for a role that may not call current_setting()", async (t) => {
    await old.admin.query("REVOKE EXECUTE ON FUNCTION current_setting(text) FROM PUBLIC")
    atEnd(t, () => old.admin.query("GRANT EXECUTE ON FUNCTION current_setting(text) TO PUBLIC"))
    const locks = at(t, [ old, next ], TABLE)
    for (const name of [ "first", "second" ])
        assert.equal(await locks.withLock(name, () => "ran"), "ran")
})
