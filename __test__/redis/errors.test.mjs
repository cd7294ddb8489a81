// Errors of Redis servers: each with its code, host and port, in time, and without secrets.
import assert from "node:assert/strict"
import { mkdir } from "node:fs/promises"
import { createServer } from "node:net"
import { join } from "node:path"
import { createServer as createWeb } from "node:http"
import { execFile } from "node:child_process"
import { createRequire } from "node:module"
import { spawnSync } from "node:child_process"
import { test } from "node:test"
import { inspect, promisify } from "node:util"
import { LockManager, Mutex } from "../../index.mjs"
import { opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { redis, tlsFiles } from "../support/servers.mjs"
import { settled } from "../support/settling.mjs"
import { waitFor } from "../support/waiting.mjs"
import { NO_LANE } from "./topology.mjs"

watchLeaks()

/** Opens and takes the lock of `url`, which must fail with `code`, naming `port` and telling nothing of `secrets`. */
async function fails (url, code, port, secrets = []) {
    const mutex = new Mutex(url)
    let error
    try {
        await mutex.open()
        await mutex.lock({ timeout: 60_000 })
        assert.fail("no error")
    }
    catch (caught) {
        error = caught
    }
    finally {
        await mutex.close().catch(() => {})
    }
    const shown = `${inspect(error, { depth: 9 })} ${error.stack} ${JSON.stringify(error)} ${error.message} ${error.cause?.message ?? error.cause}`
    assert.equal(error.code, code, shown)
    assert.match(error.message, new RegExp(`127\\.0\\.0\\.1:${port}`))
    for (const secret of secrets)
        assert.ok(!shown.includes(secret), shown)
    return error
}

async function listening (t, server) {
    await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve))
    const sockets = new Set()
    server.on("connection", (socket) => {
        sockets.add(socket)
        socket.on("error", () => {}) // a client may leave by a reset
    })
    t.after(() => new Promise((resolve) => {
        server.close(resolve)
        for (const socket of sockets)
            socket.destroy()
    }))
    return server.address().port
}

test("nobody listens there", async (t) => {
    const server = await redis(t)
    await server.stop()
    const error = await fails(server.url("foo"), "ERR_CONNECT", server.port)
    assert.ok(error.cause)
})

test("somebody listens there and says nothing", async (t) => {
    const port = await listening(t, createServer(() => {}))
    await fails(`rpm+redis://x:silent-secret@127.0.0.1:${port}/foo?connect_timeout=0.5`, "ERR_CONNECT", port, [ "silent-secret" ])
})

test("what listens there is a web server", async (t) => {
    const port = await listening(t, createWeb((_, response) => response.end("hello")))
    await fails(`rpm+redis://x:web-secret@127.0.0.1:${port}/foo`, "ERR_SERVER", port, [ "web-secret" ])
})

test("no password, a wrong password, a wrong user, and the right one", async (t) => {
    const server = await redis(t, { password: "right-secret" })
    await fails(server.url("foo", {}, { password: undefined, user: undefined }), "ERR_AUTH", server.port)
    await fails(server.url("foo", {}, { password: "wrong-secret" }), "ERR_AUTH", server.port, [ "wrong-secret" ])
    await fails(server.url("foo", { user: "nobody" }), "ERR_AUTH", server.port, [ "right-secret" ])
    const mutex = new Mutex(server.url("foo"))
    await mutex.open()
    await (await mutex.lock()).release()
    await mutex.close()
})

test("an ACL user is named by the option user, and lacks what it was not given", async (t) => {
    const server = await redis(t, { user: "alice", password: "right-secret" })
    const mutex = new Mutex(server.url("foo"))
    await mutex.open()
    await (await mutex.lock()).release()
    await mutex.close()
    await server.admin.command("ACL", "SETUSER", "bob", "on", ">bob-secret", "~foo/*", "+@all", "-@scripting")
    await fails(server.url("foo", { user: "bob" }, { password: "bob-secret" }), "ERR_AUTH", server.port, [ "bob-secret" ])
})

test("an ACL user with the documented rights can do everything", async (t) => {
    const server = await redis(t)
    await server.admin.command("ACL", "SETUSER", "lock", "on", ">lock-secret", "~*lock.IPC-Mutex-rpm*", "resetchannels", "&IPC-Mutex-rpm:*",
        "+hello", "+auth", "+client|setname", "+select", "+ping", "+info", "+eval", "+evalsha", "+subscribe", "+publish", "+pubsub|numsub",
        "+time", "+get", "+set", "+del", "+exists", "+pttl", "+pexpire", "+zadd", "+zrem", "+zscore", "+zrange", "+zrevrange",
        "+zrangebyscore", "+hget", "+hset", "+hdel", "+scan")
    const url = server.url("foo", { user: "lock" }, { user: "x", password: "lock-secret" })
    const other = server.url("foo")
    const [ a, b ] = [ new Mutex(url), new Mutex(other) ]
    await a.open()
    await b.open()
    const reader = await a.lock({ shared: true })
    const waiting = b.lock()
    await pending(a, 1)
    const locks = new LockManager(url.replace("/foo", "/"))
    assert.deepEqual((await locks.query()).held.map(({ name, mode }) => [ name, mode ]), [ [ "foo", "shared" ] ])
    await locks.close()
    await reader.release()
    const back = a.lock()
    await pending(a, 1)
    await (await waiting).release()
    await (await back).release()
    await a.close()
    await b.close()
})

test("a waiter whose user lacks a permission for a moment goes on waiting", async (t) => {
    const server = await redis(t, { password: true })
    await server.admin.command("ACL", "SETUSER", "lock", "on", ">lock-secret", "~*", "&*", "+@all")
    const [ near, far ] = [ new Mutex(server.url("foo")), new Mutex(server.url("foo", { user: "lock", ttl: 60 }).replace(server.password, "lock-secret")) ]
    await near.open()
    await far.open()
    const lock = await near.lock()
    const waiting = far.lock()
    await pending(near, 1)
    await server.admin.command("ACL", "SETUSER", "lock", "-evalsha", "-eval")
    await server.admin.command("ACL", "LOG", "RESET")
    await server.admin.command("CLIENT", "KILL", "USER", "lock")
    await waitFor(async () => (await server.admin.command("ACL", "LOG")).length > 0, { what: "a refusal" })
    await server.admin.command("ACL", "SETUSER", "lock", "+@all")
    await lock.release()
    await (await waiting).release()
    await near.close()
    await far.close()
})

test("a database that is there, and one that is not", async (t) => {
    const server = await redis(t)
    const mutex = new Mutex(server.url("foo", { db: 3 }))
    await mutex.open()
    await mutex.acquire()
    assert.deepEqual((await server.admin.keys()).map(({ db }) => db), [ 3 ])
    await mutex.release()
    await mutex.close()
    await fails(server.url("foo", { db: 99 }), "ERR_SERVER", server.port)
})

test("a read-only replica", async (t) => {
    const server = await redis(t, { config: [ "replicaof 127.0.0.1 1" ] })
    assert.match((await fails(server.url("foo"), "ERR_SERVER", server.port)).message, /replica/)
})

test("a Sentinel, which says HELLO like any Redis", async (t) => {
    const proxy = await startProxy(await redis(t), t)
    proxy.lie((bytes) => Buffer.from(bytes.toString("latin1").replace("$10\r\nstandalone", "$8\r\nsentinel"), "latin1"))
    assert.match((await fails(`rpm+redis://127.0.0.1:${proxy.port}/foo`, "ERR_SERVER", proxy.port)).message, /Sentinel: add \+sentinel/)
})

test("a server that is out of memory refuses new locks, and still lets go of old ones", async (t) => {
    const server = await redis(t)
    const mutex = new Mutex(server.url("foo"))
    await mutex.open()
    const lock = await mutex.lock()
    await server.admin.command("CONFIG", "SET", "maxmemory", "1")
    assert.match((await fails(server.url("bar"), "ERR_SERVER", server.port)).message, /memory/)
    await lock.release()
    await mutex.close()
})

test("a server that is out of memory keeps what is held and awaited", async (t) => {
    const server = await redis(t)
    const at = async (ttl) => {
        const mutex = new Mutex(server.url("foo", { ttl }))
        await mutex.open()
        return mutex
    }
    const [ reader, later, longer, writer ] = [ await at(20), await at(20), await at(90), await at(60) ]
    const locks = [ await reader.lock({ shared: true }), await longer.lock({ shared: true }) ]
    const written = writer.lock()
    await pending(writer, 1)
    const waiting = later.lock({ shared: true })
    await pending(writer, 2)
    await server.admin.command("CONFIG", "SET", "maxmemory", "1")
    // Nobody but the two of ttl 20 renews within this test.
    for (const key of [ "readers", "beats" ]) {
        const times = async () => await server.admin.command("ZRANGE", `{foo/lock.IPC-Mutex-rpm}:${key}`, 0, -1, "WITHSCORES")
        const before = await times()
        await waitFor(async () => (await times()).join() !== before.join(), { what: `${key} to be renewed` })
    }
    await server.admin.command("CONFIG", "SET", "maxmemory", "0")
    for (const lock of locks)
        await lock.release()
    await (await written).release()
    await (await waiting).release()
    for (const mutex of [ reader, later, longer, writer ])
        await mutex.close()
})

for (const [ lack, begin ] of Object.entries({
    "is out of memory": ({ admin }) => admin.command("CONFIG", "SET", "maxmemory", 1),
    async "cannot save" ({ admin, folder }) {
        // A snapshot cannot replace a folder.
        await mkdir(join(folder, "dump.rdb"))
        await admin.command("CONFIG", "SET", "save", "100000 1")
        await admin.command("BGSAVE")
        await waitFor(async () => (await admin.command("INFO", "persistence")).includes("rdb_last_bgsave_status:err"), { what: "a failed snapshot" })
    }
}))
    test(`on a server that ${lack}, calls that have waited only in their process reject too`, async (t) => {
        const server = await redis(t), locks = new LockManager(server.url("", { connect_timeout: 5 }))
        await locks.withLock("before", () => {})
        await begin(server)
        const pool = locks.semaphore("pool", { permits: 1 })
        const calls = [ 1, 2, 3 ].flatMap(() => [ locks.lock("one"), locks.lock("one", { shared: true }), pool.lock() ])
        await Promise.all(calls.map((call) => assert.rejects(call, { code: "ERR_SERVER" })))
        await server.admin.command("CONFIG", "SET", "save", "")
        await locks.close()
    })

const NEEDS_REDIS_7 = "Redis up to 6.2.6 does not apply min-replicas-to-write to scripts"

for (const [ what, setting, bad, good, error ] of [
    [ "is out of memory", "maxmemory", 1, 0, "OOM" ],
    [ "lacks replicas", "min-replicas-to-write", 1, 0, "NOREPLICAS" ]
])
    test(`a waiter that asks again while the server ${what} goes on waiting`, async (t) => {
        const server = await redis(t)
        if (error === "NOREPLICAS" && await server.admin.majorVersion() < 7)
            return t.skip(NEEDS_REDIS_7)
        const [ holder, waiter ] = [ await opened(t, server.url("foo", { ttl: 60 })), await opened(t, server.url("foo", { ttl: 2 })) ]
        const lock = await holder.lock()
        const waiting = waiter.lock()
        await pending(holder, 1)
        await server.admin.command("CONFIG", "SET", setting, bad)
        await server.admin.command("CONFIG", "RESETSTAT")
        const refused = waitFor(() => server.admin.hasRefusedScript(error), { what: "a refusal" })
        await Promise.race([ waiting, refused ])
        await server.admin.command("CONFIG", "SET", setting, good)
        await lock.release()
        await (await waiting).release()
    })

test("a server that lacks replicas to write to", async (t) => {
    const server = await redis(t)
    if (await server.admin.majorVersion() < 7)
        return t.skip(NEEDS_REDIS_7)
    await server.admin.command("CONFIG", "SET", "min-replicas-to-write", "1")
    await fails(server.url("foo"), "ERR_SERVER", server.port)
})

test("TLS: NODE_EXTRA_CA_CERTS adds to the system's roots, and a file that cannot be used changes nothing", async (t) => {
    const server = await redis(t, { tls: true, password: true })
    const program = `const { Mutex } = require(${JSON.stringify(createRequire(import.meta.url).resolve("../../index.js"))})
        const mutex = new Mutex(process.env.MUTEX_URL)
        mutex.open().then(() => mutex.close()).then(() => "open", (error) => error.code).then(console.log)`
    const outcome = async (extra) => {
        const env = { ...process.env, NODE_EXTRA_CA_CERTS: extra, MUTEX_URL: server.url("foo", { ca: undefined, tls: true }) }
        return (await promisify(execFile)(process.execPath, [ "-e", program ], { env })).stdout.trim()
    }
    assert.equal(await outcome(tlsFiles.ca), "open")
    assert.equal(await outcome(tlsFiles.unknownCa), "ERR_TLS")
    assert.equal(await outcome("/nowhere/ca.pem"), "ERR_TLS")
})

test("TLS: verified against ca; an unknown CA, an expired certificate, a wrong name and a missing file are told apart", async (t) => {
    const server = await redis(t, { tls: true, password: true })
    const mutex = new Mutex(server.url("foo"))
    await mutex.open()
    await (await mutex.lock()).release()
    await mutex.close()
    const refused = async (of, params, pattern) => assert.match((await fails(of.url("foo", params), "ERR_TLS", of.port, [ of.password ])).message, pattern)
    await refused(server, { ca: tlsFiles.unknownCa }, /unknown CA/)
    await refused(await redis(t, { tls: "expired", password: true }), {}, /expired/)
    await refused(await redis(t, { tls: "wrong-name", password: true }), {}, /another host name/)
    const lax = new Mutex(server.url("foo", { tls: "insecure", ca: undefined }))
    await lax.open()
    await lax.close()
    const broken = new Mutex(server.url("foo", { ca: "/nowhere/ca.pem" }))
    await assert.rejects(broken.open(), (error) => error.code === "ERR_TLS" && error.message.includes("/nowhere/ca.pem"))
    const plain = await redis(t)
    // Redis waits for the end of what it takes for a command, which looks like a dead network
    const silent = await fails(`${plain.url("foo")}?tls=true&ca=${encodeURIComponent(tlsFiles.ca)}&connect_timeout=3`, "ERR_CONNECT", plain.port)
    assert.match(silent.message, /TLS/)
})

test("TLS: a server that wants a client certificate gets it", async (t) => {
    const server = await redis(t, { tls: true, clientCert: true })
    const mutex = new Mutex(server.url("foo"))
    await mutex.open()
    await (await mutex.lock()).release()
    await mutex.close()
    await fails(server.url("foo", { crt: undefined, key: undefined }), "ERR_TLS", server.port)
})

test("a Unix socket in place of the host", async (t) => {
    const server = await redis(t, { password: true })
    const mutex = new Mutex(`rpm+redis://x:${server.password}@${encodeURIComponent(`${server.folder}/s`)}/foo`)
    await mutex.open()
    await (await mutex.lock()).release()
    assert.deepEqual(await mutex.query(), { held: [], pending: [] })
    await mutex.close()
    const nowhere = new Mutex(`rpm+redis://${encodeURIComponent(`${server.folder}/nowhere`)}/foo`)
    await assert.rejects(nowhere.open(), (error) => error.code === "ERR_CONNECT" && error.message.includes(`${server.folder}/nowhere`))
})

test("a user before the colon, which is ignored, is named when the server refuses", async (t) => {
    const server = await redis(t, { password: true })
    const mutex = new Mutex(`rpm+redis://app:wrong-hunter2@127.0.0.1:${server.port}/foo`)
    await assert.rejects(mutex.open(), (error) => error.code === "ERR_AUTH" && /write user=<name> in the query/.test(error.message))
})

test("a system without CA certificates has those of Node.js", async (t) => {
    const bare = [ "--mount", "sh", "-c", 'mount -t tmpfs none /etc/ssl && exec "$@"', "-" ]
    if (spawnSync("unshare", [ ...bare, "true" ]).status !== 0)
        return t.skip("needs the right to hide a folder")
    const server = await redis(t, { tls: true })
    const program = `const { prototype } = require("node:module"), load = prototype.require, rootCertificates = [ fs.readFileSync(process.argv[1], "utf8") ]
        prototype.require = function (name) { return name === "node:tls" ? { rootCertificates } : load.call(this, name) }
        new (require("./index.js"))(process.argv[2]).open().then(() => "open", String).then(console.log)`
    const ca = new URL(server.url("foo")).searchParams.get("ca")
    const args = [ ...bare, process.execPath, "-e", program, ca, server.url("foo", { ca: undefined, tls: "true" }) ]
    assert.equal(spawnSync("unshare", args, { cwd: new URL("../..", import.meta.url), env: { PATH: process.env.PATH }, encoding: "utf8" }).stdout, "open\n")
})

for (const hasRoom of [ true, false ])
    test(`out of memory, a waiting reader takes the lock that it is granted, ${hasRoom ? "with" : "without"} a connection for renewals`, async (t) => {
        const server = await redis(t), url = server.url("foo", { ttl: 9, grace: 0 })
        const writer = await opened(t, url)
        await settled(server, url, writer)
        const reader = await opened(t, server.url("foo", { ttl: 10, grace: 0, ...NO_LANE }))
        const lock = await writer.lock()
        if (!hasRoom)
            await server.admin.command("CONFIG", "SET", "maxclients", "1")
        const waiting = reader.lock({ shared: true, timeout: 60_000 })
        await pending(writer, 1)
        if (hasRoom)
            await waitFor(async () => (await server.admin.clients()).length >= 5, { what: "the reader's connection for renewals" })
        await server.admin.command("CONFIG", "SET", "maxmemory", "1")
        await server.admin.command("CONFIG", "RESETSTAT")
        // It asks again when the hold may be over.
        await waitFor(() => server.admin.hasRefusedScript("OOM"), { what: "a refusal" })
        await lock.release()
        await (await waiting).release()
    })
