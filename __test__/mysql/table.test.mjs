// The table of MySQL and MariaDB: its creation, its rows, and what the server's habits must not change.
// time limit: 600 s
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { PREFIX_HINT, run } from "../cli/programs.mjs"
import { fewest } from "../support/fewest.mjs"
import { opened } from "../support/contenders.mjs"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { mysql } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { warningsOf } from "../support/warnings.mjs"
import { apart, cycle, failure, manager, managerAt, setGlobal } from "./managers.mjs"

watchLeaks()
const server = await mysql(after), { admin } = server
const MINUTE = 60_000_000
const names = (count) => Array.from({ length: count }, (_, number) => `name-${number}`)
const digest = (key) => `UNHEX(SHA2('${key}', 256))`
const rowsOf = async (table) => Number((await admin.query(`SELECT COUNT(*) FROM ${table}`))[0][0])
const running = (pattern) => admin.query(`SELECT id FROM information_schema.processlist WHERE info LIKE '${pattern}'`)

/** Outlives the managers that the test makes later. */
async function relay (t) {
    const proxy = await startProxy(server)
    atEnd(t, () => proxy.close())
    return proxy
}

/** A session that has run `statements`. */
async function rival (t, ...statements) {
    const session = server.session()
    atEnd(t, () => session.disconnect())
    for (const statement of statements)
        await session.query(statement)
    return session
}

test("racing processes create the table, also after it was dropped", async (t) => {
    const all = names(4).map(() => manager(t, server, { table: "raced" }))
    const before = await Promise.all(all.map((locks) => cycle(locks)))
    await admin.query("DROP TABLE raced")
    await Promise.all(all.map((locks, number) => cycle(locks, [ `a${number}`, `b${number}` ])))
    const token = await cycle(all[0])
    assert.ok(before.every((earlier) => earlier < token))
})

test("the statements in the errors are all that a user needs", async (t) => {
    await admin.query("CREATE USER modest")
    await admin.query("GRANT SELECT, INSERT, UPDATE, DELETE ON app.* TO modest")
    await admin.query("CREATE DATABASE `my-locks`")
    for (const table of [ "order", "my-locks.records" ]) {
        const error = await failure(cycle(manager(t, server, { table }, { user: "modest" })))
        assert.equal(error.code, "ERR_AUTH")
        for (const statement of error.message.split("run: ")[1].split("; "))
            await admin.query(statement)
        await cycle(manager(t, server, { table }, { user: "modest" }))
    }
    await cycle(manager(t, server, { table: "my-locks.records" }, { user: "modest", database: undefined }))
})

test("a monitor is advised only the right to read, and a release the right to write", async (t) => {
    await manager(t, server, { table: "advised" }).lock("a")
    await admin.query("CREATE USER monitor")
    await admin.query("GRANT SHOW VIEW ON app.* TO monitor")
    const url = server.url("", { table: "advised", connect_timeout: 60 }, { user: "monitor" })
    const command = (word) => run(t, "ipc-mutex", [ word, url, "--name", "a" ]), READ = /GRANT SELECT ON .* TO `monitor`/
    const { stderr } = await command("status")
    assert.match(stderr, READ)
    await admin.query(READ.exec(stderr)[0])
    assert.match((await command("status")).stdout, /exclusive/)
    assert.match((await command("release")).stderr, /GRANT SELECT, INSERT, UPDATE, DELETE ON/)
})

test("only the client that creates the table warns", async (t) => {
    // A process shows one such warning for each address.
    const relays = [ await relay(t), await relay(t) ], warnings = warningsOf(t, "IPC_MUTEX_TABLE_CREATED")
    for (const { port } of relays)
        await cycle(manager(t, server, { table: "announced" }, port))
    await waitFor(() => warnings.length > 0)
    assert.equal(warnings.length, 1)
    assert.match(warnings[0], /`app`\.`announced`.*docs\/mysql\.md#living-with-the-table/)
})

test("the output of schema is all that a user needs, and can run twice", async (t) => {
    await admin.query("CREATE USER `o'dd``user`")
    const where = { user: "o'dd`user" }, { stdout } = await run(t, "ipc-mutex", [ "schema", server.url("", { table: "migrated" }, where) ])
    for (const statement of stdout.repeat(2).split(";\n").filter(Boolean))
        await admin.query(statement)
    assert.ok(await cycle(manager(t, server, { table: "migrated" }, where)))
})

test("the commands do not create a missing table", async (t) => {
    const url = server.url("", { table: "unborn", connect_timeout: 60 })
    for (const [ word, text ] of [ [ "status", /is free/ ], [ "release", /nothing to release/ ], [ "reset", /nothing to reset/ ] ]) {
        const { code, stdout, stderr } = await run(t, "ipc-mutex", [ word, url, "--name", "job" ])
        assert.deepEqual({ code, stderr }, { code: 0, stderr: word === "status" ? "" : PREFIX_HINT })
        assert.match(stdout, text)
    }
    assert.deepEqual(await admin.query("SHOW TABLES LIKE 'unborn'"), [])
})

test("a table of the application is refused", async (t) => {
    await admin.query("CREATE TABLE users (id INT)")
    await assert.rejects(cycle(manager(t, server, { table: "users" })), { code: "ERR_SERVER", message: /other columns in `app`.`users`/ })
})

test("names that differ in case, accents, a trailing space or beyond the longest index are different locks", async (t) => {
    const similar = [ "a", "A", "á", "a ", `${"x".repeat(3500)}1`, `${"x".repeat(3500)}2` ]
    const [ holder, other ] = [ manager(t, server), manager(t, server) ]
    for (const name of similar) {
        assert.notEqual(await holder.tryLock(name), null)
        assert.equal(await other.tryLock(name), null)
    }
    assert.deepEqual((await other.query()).held.map(({ name }) => name).sort(), similar.sort())
})

test("the server's defaults change neither text, commits nor time", async (t) => {
    const modes = server.software === "mariadb" ? "ORACLE,EMPTY_STRING_IS_NULL" : "ANSI"
    const defaults = { sql_mode: `'${modes},NO_BACKSLASH_ESCAPES'`, autocommit: 0, completion_type: 2, time_zone: "'+11:00'", sql_select_limit: 1,
        sql_safe_updates: 1, init_connect: "'SET NAMES gbk'" }
    for (const [ name, value ] of Object.entries(defaults))
        await setGlobal(t, server, name, value)
    const text = "O'Neil \\' \"; -- ? :a `縗` 🔒", began = Date.now()
    const [ holder, other ] = [ text, "other" ].map((label) => managerAt(t, server.url("", { ...apart(), table: "habits" }), { label }))
    await holder.lock([ "a", "b", text ])
    assert.deepEqual((await other.query()).held.map(({ name, label }) => [ name, label ]).sort(), [ text, "a", "b" ].map((name) => [ name, text ]))
    const [ [ written ] ] = await admin.query("SELECT MAX(version) DIV 1000 FROM habits")
    assert.ok(Math.abs(written - began) < 3_600_000)
})

test("a free lock and its release take two round trips, and many share commits on two connections", async (t) => {
    const proxy = await relay(t), locks = manager(t, server, {}, proxy.port)
    await cycle(locks)
    proxy.delay(20)
    assert.equal(await fewest(3, () => proxy.roundTrips(() => cycle(locks))), 2)
    const commits = await fewest(40, async () => {
        const before = await admin.count("Com_commit")
        const trips = await proxy.roundTrips(() => Promise.all(names(200).map((name) => cycle(locks, name))))
        const made = await admin.count("Com_commit") - before
        assert.ok(made > 0)
        return Math.max(trips, made)
    })
    assert.ok(commits < 40, `${commits} commits or round trips for 400 writes`)
    assert.equal(proxy.accepted, 2)
})

test("query() reads beyond one page", async (t) => {
    await manager(t, server).lock(names(600))
    assert.deepEqual((await manager(t, server).query()).held.map(({ name }) => name).sort(), names(600).sort())
})

test("each new process purges some rows that were emptied ten minutes ago, and no others", async (t) => {
    const locks = manager(t, server, { table: "purged" })
    await cycle(locks, names(600))
    await locks.once("job", { at: new Date(1000) }, () => {})
    await locks.close()
    const age = (minutes, where) => admin.query(`UPDATE purged SET version = version - ${minutes * MINUTE},
        deleted_at = GREATEST(0, deleted_at - ${minutes * MINUTE}) WHERE ${where}`)
    await age(11, "id LIKE 'name-%' OR space = 'mark'")
    const others = await rowsOf("purged") - 600
    assert.ok(others >= 2)
    for (const left of [ 100, 0 ]) {
        await manager(t, server, { table: "purged" }).open()
        assert.equal(await rowsOf("purged"), others + left)
    }
})

test("tokens grow although the server's clock was set back", async (t) => {
    const locks = manager(t, server), first = await cycle(locks, "ahead")
    await admin.query(`UPDATE ipc_mutex_records SET version = version + ${60 * MINUTE} WHERE id = 'ahead'`)
    const second = await cycle(locks, "ahead")
    assert.ok(second > first + BigInt(60 * MINUTE) * 1024n)
    assert.ok(await cycle(locks, "ahead") > second)
})

test("a transaction that loses a deadlock is repeated", async (t) => {
    const proxy = await relay(t), locks = manager(t, server, { table: "crossed" }, proxy.port)
    await cycle(locks, names(50))
    await admin.query("CREATE TABLE gate (n INT PRIMARY KEY)")
    await admin.query("INSERT INTO gate VALUES (0)")
    // With it, even a single write waits for a second row while it has the first.
    await admin.query("CREATE TRIGGER second_row AFTER UPDATE ON crossed FOR EACH ROW UPDATE gate SET n = 0 WHERE n = 0")
    // InnoDB sacrifices the smaller transaction.
    const session = await rival(t, "BEGIN", `INSERT INTO gate VALUES ${names(50).map((_, n) => `(${n + 1})`)}`, "SELECT n FROM gate FOR UPDATE")
    const trying = locks.tryLock("name-0")
    await waitFor(async () => (await running("UPDATE gate%")).length > 0)
    await session.query(`SELECT id FROM crossed WHERE digest = ${digest("lock/name-0")} FOR UPDATE`)
    await session.query("ROLLBACK")
    assert.notEqual(await trying, null)
    assert.equal(proxy.accepted, 2)
})

const BLOCKS = { "a row lock": [ "BEGIN", "SELECT id FROM blocked FOR UPDATE" ], "a backup": [ "FLUSH TABLES WITH READ LOCK" ] }

for (const [ cause, statements ] of Object.entries(BLOCKS))
    test(`a write that ${cause} blocks ends at the server too, and its answer reaches no later call`, async (t) => {
        await setGlobal(t, server, "innodb_lock_wait_timeout", 3600)
        const [ locks, other ] = [ manager(t, server, { table: "blocked", connect_timeout: 1 }), manager(t, server, { table: "blocked" }) ]
        await other.lock("taken")
        // A busy machine may exceed the timeout. Such a call's lock is not used again.
        let attempts = 0
        const tryFree = () => locks.tryLock(`${cause} ${attempts++}`)
        await waitFor(tryFree)
        const session = await rival(t, ...statements)
        await assert.rejects(tryFree(), { code: "ERR_CONNECT" })
        await waitFor(async () => (await running("INSERT%")).length === 0, { what: "the write to end" })
        session.disconnect()
        assert.deepEqual(await waitFor(async () => [ await locks.tryLock("taken") ]), [ null ])
        await waitFor(tryFree)
        await locks.close().catch(() => {})
    })

test("reads go on in a backup after a write has timed out", async (t) => {
    const [ locks, other ] = [ manager(t, server, { table: "saved", connect_timeout: 1 }), manager(t, server, { table: "saved" }) ]
    const at = new Date(Date.UTC(2020, 0, 1))
    await other.once("bill", { at }, () => {})
    // A busy machine may exceed the timeout.
    const answer = (read) => waitFor(async () => [ await read() ])
    await answer(() => locks.open())
    const backup = await rival(t, ...BLOCKS["a backup"])
    try {
        await assert.rejects(locks.unschedule("bill"), { code: "ERR_CONNECT" })
        assert.deepEqual(await answer(() => locks.lastPeriod("bill")), [ at ])
        assert.deepEqual(await answer(() => locks.nextRun("bill")), [ null ])
    }
    finally {
        backup.disconnect()
    }
    await locks.close().catch(() => {})
})

const TAKEN_NAMES = {
    reservation: { take: (locks) => locks.tryReserve("seat", 600_000), isTaken: async (locks) => await locks.reservation("seat") !== null },
    lock: { take: (locks) => locks.tryLock("seat"), isTaken: (locks) => locks.isLocked("seat") }
}

for (const [ kind, { take, isTaken } ] of Object.entries(TAKEN_NAMES))
    test(`reads go on in a dump after a try for another manager's ${kind} has timed out`, async (t) => {
        const [ locks, other ] = [ manager(t, server, { table: "dumped", connect_timeout: 1 }), manager(t, server, { table: "dumped" }) ]
        await take(other)
        // A busy machine may exceed the timeout.
        await waitFor(() => locks.open().then(() => true))
        const dump = await rival(t, "LOCK TABLES dumped READ")
        try {
            await assert.rejects(take(locks), { code: "ERR_CONNECT" })
            assert.deepEqual(await waitFor(() => Promise.all([ isTaken(locks), locks.lastRun("bill") ])), [ true, null ])
        }
        finally {
            dump.disconnect()
        }
        await locks.close().catch(() => {})
    })

test("a recorded table counts, and new tables and rows have its form", async (t) => {
    await admin.query(`CREATE TABLE recorded (digest BINARY(32) PRIMARY KEY, space VARBINARY(16) NOT NULL, id BLOB NOT NULL,
        version BIGINT NOT NULL, deleted_at BIGINT NOT NULL, body MEDIUMBLOB, KEY (deleted_at, space)) ENGINE=InnoDB`)
    const version = Date.now() * 1000, held = '{"v":1,"held":[{"p":"34908794f30766c7","o":7,"n":1,"ttl":900000,"host":"web-1","pid":14296}],"queue":[]}'
    await admin.query(`INSERT INTO recorded VALUES (${digest("lock/foo")}, 'lock', 'foo', ${version}, 0, '${held}'),
        (${digest("mark/a%2F%C3%A9")}, 'mark', 'a%2F%C3%A9', 1577836800000000, 0, '0001577836800000')`)
    const locks = manager(t, server, { table: "recorded" })
    assert.equal(await locks.tryLock("foo"), null)
    const mutex = await opened(t, server.url("foo", { ...apart(), table: "recorded" }))
    assert.deepEqual((await mutex.query()).held.map(({ pid, token }) => [ pid, token ]), [ [ 14296, BigInt(version) * 1024n ] ])
    const runs = async (day) => (await locks.once("a/é", { at: new Date(day) }, () => {})).ran
    assert.deepEqual([ await runs("2020-01-01"), await runs("2020-01-02") ], [ false, true ])
    assert.deepEqual(await admin.query(`SELECT space, deleted_at DIV version, body FROM recorded
        WHERE id = 'a%2F%C3%A9' AND digest = UNHEX(SHA2(CONCAT(space, '/', id), 256)) ORDER BY space`),
    [ [ "lock", "1", null ], [ "mark", "0", "0001577923200000" ] ])
    await manager(t, server, { table: "fresh" }).open()
    const form = async (table) => (await admin.query(`SHOW CREATE TABLE ${table}`))[0][1].replace(table, "")
    assert.equal(await form("fresh"), await form("recorded"))
})

test("lastPeriod() creates no table", async (t) => {
    assert.equal(await managerAt(t, server.url("", { table: "monitored", connect_timeout: 60 })).lastPeriod("report"), null)
    assert.deepEqual(await admin.query("SHOW TABLES LIKE 'monitored'"), [])
})

test("queries create no table, and work for a user who may only read", async (t) => {
    const table = "watched", monitor = manager(t, server, { table })
    assert.deepEqual([ await monitor.isLocked("a"), await monitor.query() ], [ false, { held: [], pending: [] } ])
    assert.deepEqual(await server.admin.query(`SHOW TABLES LIKE '${table}'`), [])
    await manager(t, server, { table }).lock("a")
    for (const statement of [ "CREATE USER onlooker", `GRANT SELECT ON app.${table} TO onlooker` ])
        await server.admin.query(statement)
    for (const locks of [ monitor, manager(t, server, { table }, { user: "onlooker" }) ])
        assert.deepEqual([ await locks.isLocked("a"), await locks.jobs() ], [ true, [] ])
})
