// Servers with few connections, and with settings or platforms that the user cannot change.
// time limit: 600 s
import { test } from "node:test"
import assert from "node:assert/strict"
import { once } from "node:events"
import { readFile } from "node:fs/promises"
import { connect, createServer } from "node:net"
import { join } from "node:path"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { Mutex, opened } from "../support/world.mjs"
import { manager } from "./managers.mjs"
import { postgres, waitFor } from "./patient.mjs"

watchLeaks()
const NAMES = Array.from({ length: 10 }, (_, number) => `record:${number}`)
const logOf = (server) => readFile(join(server.folder, "log"), "utf8")
const queueOf = async (server) => (await server.admin.locks()).filter(({ granted }) => !granted).length

test("under max_connections, further waits poll and every call gets its lock and token", async (t) => {
    const server = await postgres(t, { database: "postgres" }), holder = manager(t, server)
    for (const [ cap, waits ] of [ [ 2, 0 ], [ 3, 0 ], [ 5, 2 ] ]) {
        const proxy = await startProxy(server, t)
        const locks = manager(t, server, { max_connections: cap }, { port: proxy.port })
        const set = await holder.lock(NAMES), calls = NAMES.map((name) => locks.lock(name))
        await waitFor(async () => (await locks.query()).pending.length === NAMES.length && await queueOf(server) === waits, { what: "all to wait" })
        await set.release()
        const held = await Promise.all(calls)
        assert.ok(proxy.connections() <= cap, `${proxy.connections()} of ${cap}`)
        await Promise.all(held.map((lock) => lock.release()))
    }
    await holder.lock("foo")
    await assert.rejects(manager(t, server, { max_connections: 3 }).lock("foo", { steal: true }), { code: "ERR_SERVER", message: /max_connections/ })
})

test("a process that the server has refused gives connections back", async (t) => {
    const server = await postgres(t, { database: "postgres" })
    await server.admin.query("CREATE ROLE few LOGIN CONNECTION LIMIT 8")
    const set = await manager(t, server).lock(NAMES), calls = []
    const locks = new Mutex.LockManager(server.url("", {}, { user: "few" }))
    atEnd(t, () => locks.close())
    for (const name of NAMES.slice(0, 6)) {
        calls.push(locks.withLock(name, () => {}))
        await waitFor(async () => await queueOf(server) === calls.length, { what: "the wait" })
    }
    calls.push(...NAMES.slice(6).map((name) => locks.withLock(name, () => {})))
    await waitFor(async () => await queueOf(server) <= 3, { what: "half of the waits to leave the server" })
    await set.release()
    await Promise.all(calls)
})

test("settings that only improve something may be refused, as on Windows", async (t) => {
    const server = await postgres(t, { config: [ "log_statement = all" ] })
    const optional = /('(?:client_connection_check_interval|tcp_user_timeout)',')[1-9]/g
    const relay = createServer((client) => {
        const behind = connect(server.port, "127.0.0.1")
        client.on("data", (bytes) => behind.write(bytes.toString("latin1").replace(optional, "$1?"), "latin1"))
        behind.on("error", () => client.destroy()).pipe(client).on("error", () => {}).on("close", () => behind.destroy())
    }).listen(0, "127.0.0.1")
    await once(relay, "listening")
    t.after(() => relay.close())
    const refusals = async () => (await logOf(server)).split("invalid value for parameter").length - 1
    const lock = await manager(t, server).lock("foo"), mutex = await opened(t, server.url("foo", {}, relay.address().port))
    const atFirst = await refusals(), waiting = mutex.lock()
    await waitFor(async () => await queueOf(server) === 1, { what: "the wait" })
    await lock.release()
    await waiting
    assert.ok(atFirst > 0)
    assert.equal(await refusals(), atFirst, "later sessions leave them out")
})

test("with log_lock_waits, a wait is not logged at every check of its connection", async (t) => {
    const server = await postgres(t, { config: [ "log_lock_waits = on", "deadlock_timeout = 10ms" ] })
    const lock = await manager(t, server).lock("foo"), waiting = manager(t, server).lock("foo")
    const entries = async () => (await logOf(server)).split("still waiting").length - 1
    await waitFor(async () => await entries() > 0, { what: "the first entry" })
    const isOld = "SELECT FROM pg_stat_activity WHERE wait_event = 'advisory' AND clock_timestamp() - query_start > '3 s'"
    await waitFor(async () => (await server.admin.query(isOld)).length > 0, { what: "a wait that would have had six checks" })
    await lock.release()
    await waiting
    assert.ok(await entries() <= 4, `${await entries()} entries`)
})

test("channel_binding=require is a final refusal where the login has none", async (t) => {
    const server = await postgres(t, { password: true, auth: "md5", tls: true })
    for (const pooler of [ "session", "transaction" ])
        await assert.rejects(manager(t, server, { pooler, channel_binding: "require" }).open(), { code: "ERR_AUTH", message: /channel_binding=require/ })
})
