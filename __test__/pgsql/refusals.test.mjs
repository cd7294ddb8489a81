// What cannot be used is refused at once, with a code, host and port, and without a secret.
// time limit: 600 s
import { test } from "node:test"
import assert from "node:assert/strict"
import { once } from "node:events"
import { readFile } from "node:fs/promises"
import { connect, createServer } from "node:net"
import { createServer as createWebServer } from "node:http"
import { inspect } from "node:util"
import { userInfo } from "node:os"
import { join } from "node:path"
import { watchLeaks } from "../support/leaks.mjs"
import { returnPort, takePort } from "../support/ports.mjs"
import { startProxy } from "../support/proxy.mjs"
import { assertSooner } from "../support/fewest.mjs"
import { Mutex, MutexError, freshId, opened, rejection } from "../support/world.mjs"
import { noLeftovers, pgbouncer, postgres, took, waitFor } from "./patient.mjs"

watchLeaks()
for (const name of Object.keys(process.env).filter((each) => each.startsWith("PG") && each !== "PGPASSFILE"))
    delete process.env[name]

/** What URLs say that do not come from a server: as those of patient.mjs. */
const PATIENT = "connect_timeout=30"

/** The error of `open()`, checked for what is true of all of them. */
async function refusal (url, { port, secrets = [], within = 20_000 } = {}) {
    const mutex = new Mutex(url)
    const rounds = []
    await assertSooner(within, () => took(rounds[rounds.length] = rejection(mutex.open())))
    const errors = await Promise.all(rounds), error = errors.at(-1)
    assert.deepEqual(errors.map(({ code }) => code), errors.map(() => error.code))
    assert.ok(error instanceof MutexError, inspect(error))
    if (port)
        assert.match(error.message, new RegExp(`127\\.0\\.0\\.1:${port}`))
    for (const secret of secrets)
        assert.ok(!`${inspect(error)} ${JSON.stringify(error)} ${inspect(mutex)}`.includes(secret), "a secret shows")
    return error
}

/** What the server has written about what it did. */
const logOf = (server) => readFile(join(server.folder, "log"), "utf8")

test("a server that is not there, or does not answer, is ERR_CONNECT within connect_timeout", async (t) => {
    const port = await takePort()
    t.after(() => returnPort(port))
    assert.equal((await refusal(`rpm+pgsql://u:secret@127.0.0.1:${port}/db/foo?${PATIENT}`, { port, secrets: [ "secret" ] })).code, "ERR_CONNECT")
    const silent = createServer((socket) => socket.on("error", () => {}).resume())
    await new Promise((resolve) => silent.listen(0, "127.0.0.1", resolve))
    t.after(() => silent.close())
    silent.unref()
    const there = silent.address().port
    const error = await refusal(`rpm+pgsql://u:secret@127.0.0.1:${there}/db/foo?connect_timeout=0.5`, { port: there, within: 3000 })
    assert.equal(error.code, "ERR_CONNECT")
})

test("something else than PostgreSQL is ERR_SERVER", async (t) => {
    const web = createWebServer((request, response) => response.end("hello"))
    await new Promise((resolve) => web.listen(0, "127.0.0.1", resolve))
    t.after(() => web.close())
    const { port } = web.address()
    assert.equal((await refusal(`rpm+pgsql://127.0.0.1:${port}/foo?${PATIENT}`, { port })).code, "ERR_SERVER")
    assert.equal((await refusal(`rpm+pgsql://127.0.0.1:${port}/foo?tls=insecure&${PATIENT}`, { port })).code, "ERR_SERVER")
})

test("a server that leaves out columns is ERR_SERVER", async (t) => {
    const message = (type, ...parts) => {
        const body = Buffer.concat(parts.map((part) => Buffer.from(part))), head = Buffer.from(`${type}....`)
        head.writeInt32BE(body.length + 4, 1)
        return Buffer.concat([ head, body ])
    }
    const ready = message("Z", "I")
    const column = [ [ 0, 1 ], "pid\0", [ 0, 0, 0, 0, 0, 0, 0, 0, 0, 25, 255, 255, 255, 255, 255, 255, 0, 0 ] ]
    const row = [ message("T", ...column), message("D", [ 0, 1, 0, 0, 0, 1 ], "7"), message("C", "SELECT 1\0"), ready ]
    const server = createServer((socket) => {
        socket.on("error", () => {})
        socket.once("data", () => {
            socket.write(Buffer.concat([ message("R", [ 0, 0, 0, 0 ]), message("K", [ 0, 0, 0, 7, 0, 0, 0, 1 ]), ready ]))
            socket.on("data", () => socket.write(Buffer.concat(row)))
        })
    })
    await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve))
    t.after(() => server.close())
    const { port } = server.address()
    assert.equal((await refusal(`rpm+pgsql://me@127.0.0.1:${port}/foo?${PATIENT}`, { port })).code, "ERR_SERVER")
})

for (const auth of [ "scram", "md5", "password" ])
    test(`the password is sent by ${auth}; a wrong or missing one is ERR_AUTH and is not told`, async (t) => {
        const server = await postgres(t, { password: "se%cr/et", auth })
        const mutex = await opened(t, server.url("foo"))
        await mutex.acquire()
        await mutex.release()
        const { port } = server
        const secrets = [ "wrong-word" ]
        assert.equal((await refusal(server.url("foo", {}, { password: "wrong-word" }), { port, secrets })).code, "ERR_AUTH")
        assert.equal((await refusal(server.url("foo", {}, { password: undefined }), { port })).code, "ERR_AUTH")
    })

test("without a user in the URL it is PGUSER, with PGPASSWORD, and then the user of the process", async (t) => {
    const server = await postgres(t, { password: true })
    t.after(() => {
        delete process.env.PGUSER
        delete process.env.PGPASSWORD
    })
    const url = server.url("foo", {}, { user: undefined, password: undefined })
    process.env.PGPASSWORD = server.password
    const error = await refusal(url, { port: server.port, secrets: [ server.password ] })
    assert.equal(error.code, "ERR_AUTH")
    assert.match(inspect(error.cause), new RegExp(`"${userInfo().username}"`))
    process.env.PGUSER = server.user
    await (await opened(t, url)).close()
})

test("an unknown database is ERR_SERVER, a database that may not be entered ERR_AUTH", async (t) => {
    const server = await postgres(t, { password: true, database: "closed" })
    const { port, password } = server
    const unknown = await refusal(server.url("foo", {}, { database: "nowhere" }), { port, secrets: [ password ] })
    assert.equal(unknown.code, "ERR_SERVER")
    assert.match(inspect(unknown.cause), /nowhere/)
    await server.admin.query("REVOKE CONNECT ON DATABASE closed FROM PUBLIC")
    assert.equal((await refusal(server.url("foo"), { port, secrets: [ password ] })).code, "ERR_AUTH")
})

test("too many connections is ERR_CONNECT, and passes", async (t) => {
    const server = await postgres(t, { password: true })
    await server.admin.query(`ALTER ROLE ${server.user} CONNECTION LIMIT 0`)
    const { code, condition } = await refusal(server.url("foo"), { port: server.port })
    assert.deepEqual([ code, condition ], [ "ERR_CONNECT", "server-full" ])
    // For another role, for a session that was refused counts as one of its role's until it has ended.
    await server.admin.query(`CREATE ROLE pair LOGIN PASSWORD '${server.password}' CONNECTION LIMIT 2`)
    const holder = await opened(t, server.url("foo", {}, { user: "pair" }))
    await holder.acquire()
    const waiting = await opened(t, server.url("foo", { connect_timeout: 31 }, { user: "pair" }))
    const granted = waiting.acquire()
    await waitFor(async () => (await logOf(server)).includes("too many connections for role \"pair\""), { what: "a third connection to be refused" })
    await holder.release()
    await granted
    await waiting.release()
})

test("who waits when the server runs out of connections still gets the lock, with its token", async (t) => {
    const server = await postgres(t, { password: true })
    await server.admin.query(`CREATE ROLE pair LOGIN PASSWORD '${server.password}'`)
    const holder = await opened(t, server.url("foo"))
    await holder.acquire()
    const waiter = await opened(t, server.url("foo", {}, { user: "pair" }))
    const wait = waiter.lock()
    const sessions = async () => (await server.admin.query("SELECT FROM pg_stat_activity WHERE usename = 'pair'")).length
    await waitFor(async () => await sessions() === 3, { what: "its main, control and waiting session" })
    await server.admin.query("ALTER ROLE pair CONNECTION LIMIT 0")
    await holder.release()
    const lock = await wait
    assert.ok(lock.token > 0n)
    await lock.release()
})

test("processes that have used up all connections still get the lock in turns, each with a token", async (t) => {
    const server = await postgres(t, { password: true })
    await server.admin.query(`CREATE ROLE few LOGIN PASSWORD '${server.password}' CONNECTION LIMIT 2`)
    // Different options, so that each has connections of its own, as two processes have.
    const each = await Promise.all([ 5, 6 ].map((time) => opened(t, server.url("foo", { connect_timeout: time }, { user: "few" }))))
    const tokens = await Promise.all(each.map((mutex) => mutex.withLock({ timeout: 10_000 }, ({ token }) => token)))
    assert.notEqual(tokens[0], tokens[1])
})

test("a read-only replica is ERR_SERVER", async (t) => {
    const server = await postgres(t, { password: true, standby: true })
    const error = await refusal(server.url("foo"), { port: server.port })
    assert.equal(error.code, "ERR_SERVER")
    assert.match(error.message, /replica/)
})

test("TLS verifies the server: its CA, its dates and its name; a server without TLS is refused", async (t) => {
    const server = await postgres(t, { password: true, tls: true })
    const mutex = await opened(t, server.url("foo"))
    const other = await opened(t, server.url("foo", { connect_timeout: 31 }))
    await mutex.acquire()
    // A cancelled wait ends its connection.
    const abort = new AbortController()
    const cancelled = rejection(other.acquire({ signal: abort.signal }))
    await waitFor(async () => (await mutex.query()).pending.length === 1, { what: "the other to wait" })
    abort.abort(new Error("enough"))
    assert.equal((await cancelled).message, "enough")
    await waitFor(async () => (await mutex.query()).pending.length === 0, { what: "the wait to be over" })
    await waitFor(async () => (await logOf(server)).includes("terminating connection due to administrator command"), { what: "the server to say so" })
    await mutex.release()
    const { port } = server
    const unknown = await refusal(server.url("foo", { ca: server.tlsFiles.unknownCa }), { port, secrets: [ server.password ] })
    assert.equal(unknown.code, "ERR_TLS")
    assert.equal((await refusal(server.url("foo", { ca: undefined }), { port })).code, "ERR_TLS")
    await (await opened(t, server.url("foo", { ca: undefined, tls: "insecure" }))).close()
    for (const tls of [ "expired", "wrong-name" ]) {
        const bad = await postgres(t, { password: true, tls })
        assert.equal((await refusal(bad.url("foo"), { port: bad.port })).code, "ERR_TLS", tls)
    }
    const plain = await postgres(t, { password: true })
    assert.equal((await refusal(plain.url("foo", { tls: "insecure" }), { port: plain.port })).code, "ERR_TLS")
})

test("PGSSLMODE protects a URL that says nothing about TLS", async (t) => {
    const server = await postgres(t, { password: true })
    const [ unsaid, plain ] = [ server.url("foo"), server.url("foo", { tls: "false" }) ]
    // A copy, as in a worker thread: the addon cannot read it.
    const { env } = process
    process.env = { ...env }
    t.after(() => { process.env = env })
    for (const mode of [ "require", "verify-full", "no-verify", "typo" ]) {
        process.env.PGSSLMODE = mode
        assert.equal((await refusal(unsaid, { port: server.port })).code, "ERR_TLS", mode)
        await (await opened(t, plain)).close()
    }
    for (const query of [ { sslmode: "disable" }, { sslmode: "prefer" }, { ssl: "false" } ])
        await (await opened(t, server.url("foo", query))).close()
    for (const mode of [ "disable", "allow", "prefer" ]) {
        process.env.PGSSLMODE = mode
        await (await opened(t, unsaid)).close()
    }
})

test("a certificate of X.509 version 1 is accepted only where any is", async (t) => {
    const server = await postgres(t, { password: true, tls: "version-1" })
    for (const tls of [ "insecure", "prefer" ])
        await (await opened(t, server.url("foo", { ca: undefined, tls }))).close()
    for (const tls of [ "true", "verify-ca" ])
        assert.match((await refusal(server.url("foo", { tls }), { port: server.port })).message, /version 1/)
})

test("a server that wants a client certificate gets it, and refuses who has none", async (t) => {
    const server = await postgres(t, { password: true, tls: true, clientCert: true })
    await (await opened(t, server.url("foo"))).close()
    const error = await refusal(server.url("foo", { crt: undefined, key: undefined }), { port: server.port })
    assert.ok([ "ERR_TLS", "ERR_AUTH" ].includes(error.code), error.code)
})

test("a PgBouncer that shares sessions is refused and finds them unchanged, one that does not is used", async (t) => {
    const server = await postgres(t, { config: [ "statement_timeout = 1min" ] })
    for (const mode of [ "transaction", "statement" ]) {
        const pooler = await pgbouncer(t, server, { mode })
        for (let again = 0; again < 3; again++) {
            const error = await refusal(pooler.url(freshId()), { port: pooler.port })
            assert.equal(error.code, "ERR_SERVER")
            assert.match(error.message, /pooler/)
            assert.deepEqual(await pooler.admin.query("SHOW statement_timeout"), [ [ "1min" ] ])
        }
    }
    const pooler = await pgbouncer(t, server, { mode: "session" })
    const url = pooler.url("foo")
    assert.equal((await refusal(pooler.url("foo", {}, { database: "nowhere" }), { port: pooler.port })).code, "ERR_SERVER")
    const [ a, b ] = [ await opened(t, url), await opened(t, server.url("foo")) ]
    await a.acquire()
    assert.equal(await b.tryAcquire(), false)
    await a.release()
    assert.equal(await b.tryAcquire(), true)
    await b.release()
})

test("poolers that hide behind one address that they share sessions give no lock to two", async (t) => {
    const server = await postgres(t)
    const options = { mode: "transaction", config: [ "default_pool_size = 1" ] }
    const poolers = [ await pgbouncer(t, server, options), await pgbouncer(t, server, options) ]
    let connections = 0
    // The connections that a process compares with its first one get to the other pooler, and max_connections allows one at a time.
    const balancer = createServer((client) => {
        const link = connect(poolers[Math.min(connections++, 1)].port, "127.0.0.1")
        client.pipe(link).pipe(client)
        for (const [ end, other ] of [ [ client, link ], [ link, client ] ])
            end.on("error", () => {}).on("close", () => other.destroy())
    }).listen(0, "127.0.0.1")
    await once(balancer, "listening")
    t.after(() => balancer.close())
    const { port } = balancer.address()
    const holder = await opened(t, poolers[0].url("foo", { ttl: 600, max_connections: 2 }, port))
    await holder.acquire()
    connections = 0
    await assert.rejects(opened(t, poolers[0].url("foo", { ttl: 601, max_connections: 2 }, port)), { code: "ERR_SERVER", message: /shares server sessions/ })
    await holder.release()
})

test("a login that PgBouncer refuses is no outage", async (t) => {
    const server = await postgres(t)
    const pooler = await pgbouncer(t, server, { mode: "session" })
    await assert.rejects(opened(undefined, pooler.url("foo", {}, { user: "nobody" })), { code: "ERR_AUTH" })
})

test("behind a pooler no statement runs by its name, which in a shared session could be that of another process", async (t) => {
    const server = await postgres(t, { config: [ "log_statement = all" ] })
    const pooler = await pgbouncer(t, server, { mode: "session" })
    const mutex = await opened(t, pooler.url("foo"))
    await mutex.withLock(() => {})
    await mutex.close()
    const names = [ ...(await logOf(server)).matchAll(/execute (\S+): .*pg_(?:try_advisory_lock|advisory_unlock)\(/g) ].map(([ , name ]) => name)
    assert.deepEqual(names, [ "<unnamed>", "<unnamed>" ])
})

test("a role's own time limits do not end waits or holds", async (t) => {
    const server = await postgres(t, { password: true })
    const limit = 8000 // until a session has changed them, it has no more time than this itself
    // idle_session_timeout came with version 14
    const known = await server.admin.query("SELECT name FROM pg_settings WHERE name IN ('statement_timeout', 'lock_timeout', 'idle_session_timeout')")
    for (const [ name ] of known)
        await server.admin.query(`ALTER ROLE ${server.user} SET ${name} = ${limit}`)
    const proxy = await startProxy(server, t) // another port: clients of their own
    const [ a, b ] = [ await opened(t, server.url("foo")), await opened(t, server.url("foo", {}, proxy.port)) ]
    const lock = await a.lock()
    const error = await rejection(b.acquire({ timeout: limit + 1000 }))
    assert.equal(error.code, "ERR_TIMEOUT")
    assert.equal(lock.signal.aborted, false)
    await lock.release()
    await a.close()
    await b.close()
    await noLeftovers(server)
})

test("rights that are gone for a moment cost no wait and no hold", async (t) => {
    const server = await postgres(t, { password: true, database: "postgres" })
    const refusals = async () => (await logOf(server)).split("\n").filter((line) => line.includes("is not permitted to log in")).length
    const ids = [ freshId(), freshId(), freshId() ]
    const holders = await Promise.all(ids.map((id) => opened(t, server.url(id, { connect_timeout: 31 }))))
    const held = await Promise.all(holders.map((mutex) => mutex.lock()))
    const waiters = await Promise.all([ ids[0], ids[1], freshId() ].map((id) => opened(t, server.url(id))))
    const own = await waiters[2].lock()
    const waiting = async () => (await server.admin.locks()).filter((lock) => !lock.granted).map((lock) => lock.pid)
    const waits = [ waiters[0].lock() ]
    await waitFor(async () => (await waiting()).length === 1, { what: "one to wait" })
    // One has a session that waits and loses it, one needs its first.
    await server.admin.query(`ALTER ROLE ${server.user} NOLOGIN`)
    await server.admin.terminate(await waiting())
    waits.push(waiters[1].lock())
    await waitFor(async () => await refusals() >= 4, { what: "both to be refused, again and again" })
    await server.admin.query(`ALTER ROLE ${server.user} LOGIN`)
    await waitFor(async () => (await waiting()).length === 2, { what: "both to wait" })
    // A release that is refused is tried again, and costs no other lock.
    await server.admin.query("REVOKE EXECUTE ON FUNCTION pg_catalog.pg_advisory_unlock(bigint) FROM PUBLIC")
    const released = held[0].release()
    await waitFor(async () => (await logOf(server)).includes("permission denied for function pg_advisory_unlock"), { what: "the release to be refused" })
    await server.admin.query("GRANT EXECUTE ON FUNCTION pg_catalog.pg_advisory_unlock(bigint) TO PUBLIC")
    await released
    await held[1].release()
    await Promise.all(waits.map(async (wait) => (await wait).release()))
    assert.deepEqual([ held[2], own ].map((lock) => lock.signal.aborted), [ false, false ])
    await Promise.all([ held[2], own ].map((lock) => lock.release()))
    await Promise.all([ ...holders, ...waiters ].map((mutex) => mutex.close()))
    await noLeftovers(server)
})

test("a pooler that knows pool_version, as only Pgpool-II does, is refused", async (t) => {
    const server = await postgres(t)
    const pooler = await pgbouncer(t, server, { mode: "session" })
    const front = createServer((client) => {
        const behind = connect(pooler.port, "127.0.0.1")
        client.on("data", (bytes) => behind.write(bytes.toString("latin1").replace("pool_version", "work_mem    "), "latin1"))
        behind.on("error", () => {}).pipe(client).on("error", () => {}).on("close", () => behind.destroy())
    })
    await new Promise((resolve) => front.listen(0, "127.0.0.1", resolve))
    t.after(() => front.close())
    const { port } = front.address()
    assert.match((await refusal(server.url("foo", {}, port), { port })).message, /Pgpool-II/)
})

test("with room for one connection, a try gets the lock again that was lost with a cut", async (t) => {
    const server = await postgres(t, { password: true })
    await server.admin.query(`ALTER ROLE ${server.user} CONNECTION LIMIT 1`)
    const proxy = await startProxy(server, t)
    const mutex = await opened(t, server.url("foo", {}, proxy.port))
    let lock = await mutex.lock()
    // Either the main session or the one that clears away is the first to get the place.
    for (let round = 0; round < 8; round++) {
        proxy.reset()
        await waitFor(() => lock.signal.aborted)
        await waitFor(async () => lock = await mutex.tryLock().catch(() => null), { what: "the lock" })
    }
    await lock.release()
})
