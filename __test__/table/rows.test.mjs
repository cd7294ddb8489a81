// The table itself: its creation, its format, and its size.
// time limit: 300 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { randomBytes } from "node:crypto"
import { rejection } from "../support/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { pgbouncer, postgresTable } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { manager, many, tokenOf } from "./world.mjs"

watchLeaks()
const server = await postgresTable(after, { config: [
    "default_transaction_isolation = serializable", "standard_conforming_strings = off", "escape_string_warning = off"
] })
const { admin, behind } = server
const count = async (from) => Number((await admin.query(`SELECT count(*) FROM ${from}`))[0][0])

test("racing clients create the schema and the table once", async (t) => {
    const holds = await many(12, () => manager(t, server).tryLock("first"))
    assert.equal(holds.filter(Boolean).length, 1)
    assert.equal(await count("pg_indexes WHERE schemaname = 'ipc_mutex' AND tablename = 'records'"), 2)
    assert.equal(await count("pg_tables WHERE schemaname = 'public'"), 0)
})

test("the statements in the errors are all that a role needs", async (t) => {
    await admin.query("CREATE SCHEMA closed; GRANT USAGE ON SCHEMA closed TO PUBLIC; CREATE ROLE one LOGIN; CREATE ROLE two LOGIN")
    for (const [ user, verb ] of [ [ "one", "create" ], [ "two", "use" ] ]) {
        const locks = manager(t, behind, { table: "closed.locks" }, { user }), { code, message } = await rejection(locks.open())
        assert.equal(code, "ERR_AUTH")
        assert.ok(message.includes(`may not ${verb}`), message)
        await admin.query(message.split("run: ")[1])
        assert.ok(await locks.withLock("a", tokenOf))
    }
})

test("a table of the application is refused and left alone", async (t) => {
    await admin.query("CREATE SCHEMA app AUTHORIZATION tester; CREATE TABLE app.users AS SELECT 'a' AS key, 1 AS deleted_at; GRANT ALL ON app.users TO PUBLIC")
    await assert.rejects(manager(t, server, { table: "app.users" }).open(), { code: "ERR_SERVER", message: /not a table of locks/ })
    assert.equal(await count("app.users"), 1)
})

test("long names and any label stay text in a database of another encoding", async (t) => {
    await admin.query("CREATE DATABASE latin OWNER tester ENCODING LATIN1 TEMPLATE template0")
    const label = "锁🔒 é '\"\\ #41; {a,b} $$", long = randomBytes(1900).toString("hex"), names = [ label, "NULL", "\0", `${long}a`, `${long}b` ]
    const [ holder, other ] = await many(2, () => manager(t, server, {}, { database: "latin", label }))
    await Promise.all(names.map((name) => holder.lock(name)))
    const { held } = await other.query()
    assert.deepEqual(held.map((each) => [ each.name, each.label ]).sort(), names.map((name) => [ name, label ]).sort())
    for (const name of names)
        assert.equal(await other.tryLock(name), null)
})

test("a recorded table is read, and written in the same format", async (t) => {
    const entry = { p: "f00d", o: 1, n: 1, ttl: 86_400_000, host: "web-1", pid: 7, label: "caf#e9; #23;1" }, long = "x".repeat(201)
    const body = JSON.stringify({ v: 1, held: [ entry ], queue: [] })
    await admin.query(`SET LOCAL ROLE tester; CREATE SCHEMA recorded; CREATE TABLE recorded.records (key text COLLATE "C" PRIMARY KEY, id text NOT NULL,
        version bigint NOT NULL, written_at bigint NOT NULL, body text, deleted_at bigint); CREATE INDEX ON recorded.records (deleted_at, key);
        INSERT INTO recorded.records VALUES ('lock/a%20b', 'a%20b', 5, ${Date.now()}, '${body}', NULL),
        ('lock/##hKBnjJCTf13PmZTVhmZo2muZUQnIrYRUEFWbSKTsr-0', '${long}', 6, ${Date.now()}, '${body}', NULL),
        ('lock/free', 'free', 8000000000000000, 1, NULL, 1), ('mark/job', 'job', 7, 1, '0000000000005000', NULL)`)
    const locks = manager(t, server, { table: "recorded.records" }, { label: "café #1" })
    assert.deepEqual([ await locks.tryLock("a b"), await locks.tryLock(long) ], [ null, null ])
    const { host, label, token } = (await locks.query()).held.find(({ name }) => name === "a b")
    assert.deepEqual([ host, label, token ], [ "web-1", "café #1", 5n * 1024n ])
    await locks.once("job", { at: new Date(5000) }, () => assert.fail("the period is marked"))

    // This version is ahead of the clock, so its row has outlived the purge.
    const lock = await locks.lock("free")
    const row = () => admin.query("SELECT version, body::json #>> '{held,0,label}', deleted_at = written_at FROM recorded.records WHERE key = 'lock/free'")
    assert.equal(lock.token, 8000000000000001n * 1024n)
    assert.deepEqual(await row(), [ [ "8000000000000001", entry.label, null ] ])
    await lock.release()
    assert.deepEqual(await row(), [ [ "8000000000000002", null, "t" ] ])
})

test("opening and releasing purge old rows of released names, and tokens still grow", async (t) => {
    const table = "purged.records", locks = manager(t, server, { table })
    const age = () => admin.query(`UPDATE ${table} SET deleted_at = deleted_at - 601000, version = version - 601000000 WHERE body IS NULL`)
    const names = (prefix) => count(`${table} WHERE key LIKE 'lock/${prefix}%'`)
    await locks.lock("held")
    const token = await locks.withLock("old", tokenOf)
    await age()
    await locks.withLock("young", tokenOf)
    await manager(t, server, { table }).open()
    assert.deepEqual([ await names("old"), await names("young") ], [ 0, 1 ])
    await age()
    await many(500, (at) => locks.withLock(`order:${at}`, tokenOf))
    assert.deepEqual([ await names("young"), await names("held") ], [ 0, 1 ])
    assert.ok(await locks.withLock("old", tokenOf) > token)
})

test("no statement reads the rows of all released names", async (t) => {
    const table = "large.records", [ first, second ] = await many(2, () => manager(t, behind, { table, application_name: "large" }))
    await first.lock("held")
    // The statistics know no released name.
    await admin.query(`ANALYZE ${table}; INSERT INTO ${table} SELECT 'lock/' || n, n, 1, 1, NULL, ${Date.now()} FROM generate_series(1, 20000) n`)
    await second.withLock("7", tokenOf)
    assert.equal((await second.query()).held.length, 1)
    await Promise.all([ first.close(), second.close() ])
    // A session reports its counts when it ends.
    await waitFor(async () => await count("pg_stat_activity WHERE application_name = 'large'") === 0, { what: "the sessions to end" })
    const [ [ read ] ] = await admin.query("SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE schemaname = 'large'")
    assert.ok(Number(read) < 1000, `${read} rows`)
})

test("overlapping batches neither deadlock nor fail to serialize", async (t) => {
    const inside = new Set()
    await many(4, async (client) => {
        const locks = manager(t, server)
        for (let round = 0; round < 5; round++)
            await many(60, (at) => locks.withLock(`batch:${client % 2 ? at : 59 - at}`, async ({ name }) => {
                assert.ok(!inside.has(name))
                inside.add(name)
                await new Promise(setImmediate)
                inside.delete(name)
            }))
    })
    assert.doesNotMatch(behind.daemons[0].output, /deadlock|serialize/)
})

test("one session in statement mode serves all holds, and keeps nothing of them", async (t) => {
    await manager(t, server).open()
    const pooler = await pgbouncer(t, behind, { mode: "statement", config: [ "default_pool_size = 1" ] })
    const state = () => pooler.command(`SELECT pg_backend_pid(), (SELECT count(*) FROM pg_prepared_statements),
        (SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'), array_agg(setting ORDER BY name) FROM pg_settings`, "postgres")
    const before = await state(), locks = manager(t, pooler)
    await many(20, (at) => locks.lock(`kept:${at}`))
    assert.equal((await locks.query()).held.length, 20)
    assert.deepEqual(await state(), before)
})

test("a large batch tells which names were free, and the version of each row", async (t) => {
    const table = "packed.records", [ locks, other ] = await many(2, () => manager(t, server, { table }))
    await many(100, (at) => other.lock(`name:${3 * at}`))
    // This version is ahead of the clock.
    await admin.query(`INSERT INTO ${table} VALUES ('lock/name:1', 'name:1', 8000000000000000, 1, NULL, 1)`)
    const holds = await many(300, (at) => locks.tryLock(`name:${at}`))
    const versions = new Map(await admin.query(`SELECT id, version FROM ${table}`))
    assert.deepEqual(holds.map((hold) => hold?.token), holds.map((_, at) => at % 3 ? BigInt(versions.get(`name:${at}`)) * 1024n : undefined))
})
