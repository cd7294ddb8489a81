// The server ends the sessions of connections that a process gave up during an outage.
// time limit: 300 s
import test from "node:test"
import assert from "node:assert/strict"
import { main } from "../support/world.mjs"
import { network, onHosts } from "../support/hosts.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { postgresTable } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { manager, tokenOf } from "./world.mjs"

watchLeaks()

test("a session ends although an outage has swallowed its reset", onHosts, async (t) => {
    const net = await network(t), host = await net.addHost(), server = await postgresTable(t, { host: net.serverHost })
    const url = server.url("kept", { ttl: 10, connect_timeout: 30 }, { port: server.behind.port })
    const holder = await host.startChild(t, new URL("../pgsql/actor.mjs", import.meta.url), [ main, url ])
    await holder.message("ready")
    for (const deed of [ "open", "lock" ]) {
        await holder.send({ say: deed, do: deed })
        assert.equal((await holder.message(deed)).error, undefined)
    }
    const sessions = async () => (await server.admin.query(`SELECT client_port FROM pg_stat_activity WHERE client_addr = '${host.address}'`)).map(Number)
    // The retransmission of an answer would get a reset too.
    await waitFor(async () => (await net.serverHost.connections()).every(({ unacknowledged }) => unacknowledged === 0), { what: "all acknowledgements" })
    const former = await sessions(), isFormer = (port) => former.includes(port)
    assert.ok(former.length >= 2)
    await host.blackHole()
    await waitFor(async () => !(await host.connections()).some(({ port }) => isFormer(port)), { timeout: 120_000, what: "the client to give up" })
    await host.heal()
    await waitFor(async () => !(await sessions()).some(isFormer), { timeout: 90_000, what: "the end of the former sessions" })
})

test("only a direct connection gets settings that outlast a transaction", async (t) => {
    const server = await postgresTable(t)
    for (const [ target, isDirect ] of [ [ server, false ], [ server.behind, true ] ]) {
        const proxy = await startProxy(target, t), locks = manager(t, server, {}, { port: proxy.port })
        let sent = ""
        proxy.screen((bytes) => { sent += bytes.toString("latin1") })
        await locks.withLock("any", tokenOf)
        await locks.close()
        assert.equal(/keepalive|(?<!UPDATE |UPDATE \S+ )SET (?!LOCAL|TRANSACTION)/.test(sent), isDirect)
    }
})

test("reads succeed although their idle connections are reset", async (t) => {
    const server = await postgresTable(t), proxy = await startProxy(server.behind, t)
    for (const read of [ (locks) => locks.query().then(({ held }) => held.length), (locks) => locks.isLocked("any").then(Number) ]) {
        const locks = manager(t, server, { idle_timeout: 0 }, { port: proxy.port })
        await read(locks)
        proxy.resetAtNextUse()
        assert.equal(await read(locks), 0)
        await locks.close()
    }
})

test("a role needs no right to pg_backend_pid()", async (t) => {
    const server = await postgresTable(t)
    await server.admin.query("REVOKE EXECUTE ON FUNCTION pg_backend_pid() FROM PUBLIC")
    assert.equal(await manager(t, server).withLock("any", () => "ran"), "ran")
})
