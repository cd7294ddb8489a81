// Redis behind Sentinels.
import assert from "node:assert/strict"
import { test } from "node:test"
import { opened } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { redisSentinel } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { PATIENT, contended, testFailover } from "./topology.mjs"

watchLeaks()

testFailover(redisSentinel)

test("every connection leaves the old primary while that still accepts writes", async (t) => {
    const server = await redisSentinel(t, { sentinels: 1 })
    const mutex = await opened(t, server.url("foo", PATIENT))
    const events = []
    for (const event of [ "disconnect", "reconnect" ])
        mutex.on(event, () => events.push(event))
    await mutex.withLock(() => {})
    await server.replicated()
    // Keeps the Sentinel from demoting the old primary, and from cutting its clients.
    const old = await server.primary()
    await old.admin.command("ACL", "SETUSER", "support", "-exec")
    const { next } = await server.failover("planned")
    await waitFor(async () => events.length >= 2 && (await old.admin.clients()).every(({ name }) => !name.startsWith("ipc-mutex")))
    assert.deepEqual(events.slice(0, 2), [ "disconnect", "reconnect" ])
    assert.equal((await old.admin.command("ROLE"))[0], "master")
    assert.equal(await mutex.withLock(() => next.admin.command("EXISTS", "foo/lock.IPC-Mutex-rpm")), 1)
})

test("with TLS and separate logins", async (t) => {
    const server = await redisSentinel(t, { tls: true, user: "app", password: true, sentinelUser: "watcher", sentinelPassword: true })
    for (const { admin } of server.sentinels)
        await admin.command("ACL", "SETUSER", "watcher", "-@all", "+hello", "+subscribe", "+sentinel|master", "+sentinel|get-master-addr-by-name")
    const url = (params, address) => server.url("foo", { ...PATIENT, ...params }, address)

    await t.test("each mistake in the URL is named", async (t) => {
        for (const [ wrong, code, message ] of [
            [ url({ sentinel_password: "wrong" }), "ERR_AUTH", /Sentinel at .*refused.*sentinel_password/ ],
            [ url({ sentinel_user: undefined, sentinel_password: undefined }), "ERR_AUTH", /required.*sentinel_password/ ],
            [ url({}, { password: "wrong" }), "ERR_AUTH", /Redis at .*password refused/ ],
            [ url({}, { database: "other" }), "ERR_SERVER", /service name/ ],
            [ url({ sentinel_user: "app", sentinel_password: server.password }, { port: server.nodes[0].port }), "ERR_SERVER", /no Sentinel: .*remove \+sentinel/ ]
        ])
            await assert.rejects(opened(t, wrong), { code, message })
    })

    await t.test("one Sentinel is enough to open, and none is needed to go on", async (t) => {
        await server.sentinels[0].kill()
        await server.sentinels[1].pause()
        const { handOver } = await contended(t, server, "foo", { ...PATIENT, db: 2 })
        await server.sentinels[1].kill()
        await server.sentinels[2].kill()
        await handOver()
        await assert.rejects(opened(t, url()), { code: "ERR_CONNECT", message: /Sentinel at/ })
    })
})
