// A postgres:// URL that names no kind of lock: its first use of a database, its connections, and its queries.
// time limit: 300 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { run } from "../cli/programs.mjs"
import { PgClient } from "../support/clients/pg.mjs"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { manager } from "../support/manager/world.mjs"
import { postgres } from "../support/servers.mjs"
import { many } from "./world.mjs"

watchLeaks()
const server = await postgres(after, { database: "postgres" }), { host, port, user } = server
const SPELLINGS = { code: "ERR_SERVER", message: /used for advisory locks.*table: false.*postgres\+advisory:.*table: true.*postgres\+table:/ }
const CREATE_MARKS = "CREATE TABLE ipc_mutex_marks (id text PRIMARY KEY, period bigint NOT NULL)"
let count = 0

/** A new database of the server's user. Each manager of `at()` has connections of its own. */
async function database (t) {
    const name = `db${++count}`
    await server.admin.query(`CREATE DATABASE ${name} TEMPLATE template0 OWNER ${user}`)
    const url = (role = user) => `postgres://${role}@${host}:${port}/${name}?ttl=60&connect_timeout=${60 + ++count / 1000}`
    const client = new PgClient({ host, port }, { user, database: name }), sql = (text) => client.query(text)
    atEnd(t, () => client.disconnect())
    const hasTable = async () => (await sql("SELECT 1 FROM pg_namespace WHERE nspname = 'ipc_mutex'")).length > 0
    return { name, url, sql, hasTable, at: (options, text = url()) => manager(t, { url: () => text }, options) }
}

/** A session with the name that another process gives its connections for advisory locks. */
async function connectOther (t, { name }, application = "ipc-mutex web-1 7") {
    const client = new PgClient({ host, port }, { user, database: name, application })
    atEnd(t, () => client.disconnect())
    await client.query("SELECT 1")
}

for (const [ sign, leave ] of Object.entries({
    "another process's session": connectOther,
    "a session that Supabase's pooler has renamed": (t, db) => connectOther(t, db, "Supavisor - ipc-mutex web-1 7"),
    "a table of marks": (_, { sql }) => sql(CREATE_MARKS)
}))
    test(`beside ${sign}, the first use is refused until the kind is named`, async (t) => {
        const db = await database(t)
        await leave(t, db)
        for (const call of [ "tryLock", "isLocked", "lastPeriod" ])
            await assert.rejects(db.at()[call]("a"), SPELLINGS)
        const { code, stdout } = await run(t, "ipc-mutex", [ "status", db.url(), "--name", "a" ])
        assert.deepEqual([ code, stdout ], [ 0, "lock \"a\" is free\n" ])
        assert.ok(await db.at({ table: false }).tryLock("a"))
        assert.equal(await db.hasTable(), false)

        const named = db.at({ table: true })
        await named.withLock("a", () => {})
        await named.close()
        assert.ok(await db.at().tryLock("a"))
    })

test("behind Supabase's pooler, neither the process's own session nor another program's is a sign", async (t) => {
    const db = await database(t)
    await db.at({ table: false }).lock("a")
    const [ [ own ] ] = await db.sql(`SELECT application_name FROM pg_stat_activity WHERE datname = '${db.name}' AND application_name LIKE 'ipc-mutex %'`)
    for (const name of [ own, "web ipc-mutex 1" ])
        await connectOther(t, db, `Supavisor - ${name}`)
    assert.ok(await db.at().tryLock("a"))
})

test("a session that comes after the first use refuses nobody", async (t) => {
    const db = await database(t)
    await many(3, () => db.at().open())
    await connectOther(t, db)
    assert.equal(await db.at().isLocked("a"), false)
    assert.ok(await db.at().tryLock("a"))
})

// Each connects the client that a plain URL then shares, and takes no lock in the table.
for (const [ what, connect ] of Object.entries({
    "an advisory manager's runs": async (at, { sql }) => {
        await sql(CREATE_MARKS)
        await at({ table: false }).once("report", { at: new Date(1000), record: true }, () => {})
        await sql("DROP TABLE ipc_mutex_marks")
    },
    "an advisory manager's reservation": (at) => at({ table: false }).reserve("seat", 600_000),
    "a manager with table: true": (at) => at({ table: true }).open()
})) {
    test(`a plain URL that shares the connections of ${what} is refused too`, async (t) => {
        const db = await database(t), url = `${db.url()}&idle_timeout=0`, at = (options) => db.at(options, url)
        await connectOther(t, db)
        await connect(at, db)
        for (const call of [ "isLocked", "tryLock" ])
            await many(3, () => assert.rejects(at()[call]("a"), SPELLINGS))
        await assert.rejects(db.at().tryLock("a"), SPELLINGS)
        assert.ok(await at({ table: true }).tryLock("a"))
        assert.ok(await at().tryLock("b"))
    })

    test(`a plain URL that shares the connections of ${what} makes the first use`, async (t) => {
        const db = await database(t), url = `${db.url()}&idle_timeout=0`, at = (options) => db.at(options, url)
        await connect(at, db)
        await many(3, () => at().open())
        await connectOther(t, db)
        assert.ok(await db.at().tryLock("a"))
    })
}

test("a role without rights hears of the cause first, and of an upgrade only beside a sign of advisory locks", async (t) => {
    await server.admin.query("CREATE ROLE modest LOGIN")
    const db = await database(t), lock = (options) => db.at(options, db.url("modest")).lock("a")
    await assert.rejects(lock(), { code: "ERR_AUTH", message: /^the role may not create the table of locks; run: CREATE SCHEMA .* TO "modest"$/ })
    await db.at().open()
    const denied = { code: "ERR_AUTH", message: /^the role may not use the table of locks; run: GRANT .* TO "modest"$/ }
    await assert.rejects(lock(), denied)
    await connectOther(t, db)
    await assert.rejects(lock(), { code: "ERR_AUTH", message: /^the role may not use the table of locks.*used for advisory locks.*table: false/ })
    await assert.rejects(lock({ table: true }), denied)
})

for (const order of [ [ undefined, true ], [ true, undefined ] ])
    test(`managers with table: ${order.join(" and table: ")} share two connections`, async (t) => {
        const db = await database(t), url = `${db.url()}&idle_timeout=0`
        for (const table of order)
            await db.at({ table }, url).lock(`lock ${table}`)
        assert.deepEqual(await server.admin.query(`SELECT count(*) FROM pg_stat_activity WHERE datname = '${db.name}' AND usename = '${user}'`), [ [ "2" ] ])
    })

test("queries create nothing, and find the table that a lock creates later", async (t) => {
    const db = await database(t), monitor = db.at(), NOBODY = { held: [], pending: [] }
    const ask = () => Promise.all([ monitor.isLocked("a"), monitor.leader("a"), monitor.query(), monitor.semaphore("a", { permits: 2 }).query() ])
    assert.deepEqual(await ask(), [ false, null, NOBODY, NOBODY ])
    assert.equal((await run(t, "ipc-mutex", [ "status", db.url() ])).stdout, "no lock is held\n")
    assert.equal(await db.hasTable(), false)
    const worker = db.at(), [ , isLocked ] = await Promise.all([ worker.lock("a"), worker.isLocked("a") ])
    assert.deepEqual([ isLocked, await monitor.isLocked("a") ], [ true, true ])
})

test("a monitor is advised only the right to read, and a release the right to write", async (t) => {
    const db = await database(t), command = (word) => run(t, "ipc-mutex", [ word, db.url("monitor"), "--name", "a" ])
    await db.at().lock("a")
    await server.admin.query("CREATE ROLE monitor LOGIN")
    const READ = /GRANT USAGE ON .*; GRANT SELECT ON .* TO "monitor"/, monitor = db.at({}, db.url("monitor"))
    await assert.rejects(monitor.isLocked("a"), { code: "ERR_AUTH", message: READ })
    const { stderr } = await command("status")
    assert.match(stderr, READ)
    await db.sql(READ.exec(stderr)[0])
    assert.equal(await monitor.isLocked("a"), true)
    assert.match((await command("release")).stderr, /GRANT SELECT, INSERT, UPDATE, DELETE ON/)
})

test("a role that may only read can query, also beside the entry of a dead process", async (t) => {
    const db = await database(t), worker = db.at(), at = new Date(1000)
    await worker.once("report", { at }, () => {})
    await worker.lock("a")
    await server.admin.query("CREATE ROLE reader LOGIN")
    await db.sql(`GRANT USAGE ON SCHEMA ipc_mutex TO reader; GRANT SELECT ON ipc_mutex.records TO reader;
        INSERT INTO ipc_mutex.records VALUES ('lock/dead', 'dead', 5, 1, '{"v":1,"held":[{"p":"f00d","o":1,"n":1,"ttl":1000}],"queue":[]}', NULL)`)
    const monitor = db.at({}, db.url("reader"))
    for (let round = 0; round < 2; round++) {
        assert.ok((await monitor.query()).held.some(({ name }) => name === "a"))
        assert.deepEqual([ await monitor.isLocked("a"), await monitor.isLocked("b"), await monitor.lastPeriod("report") ], [ true, false, at ])
    }
    assert.match((await run(t, "ipc-mutex", [ "status", db.url("reader"), "--name", "a" ])).stdout, /exclusive/)
    await assert.rejects(monitor.lock("b"), { code: "ERR_AUTH", message: /GRANT SELECT, INSERT/ })
    await monitor.close()
    await assert.rejects(monitor.isLocked("a"), { code: "ERR_CLOSED" })
})
