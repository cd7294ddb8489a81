// What a waiter reads and unlocks after the crash of a holder.
import assert from "node:assert/strict"
import { test } from "node:test"
import { managerOf } from "../support/world.mjs"
import { holder, opened } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { consul } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { startFront } from "./front.mjs"

watchLeaks()

/** More first characters than one transaction can read, and ids that begin like the folder of reservations. */
const IDS = [ ..."0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz-_~", "%", "%23", "%re", "%reserved2" ]

test("a waiter frees all locks of a crashed holder without reading a reservation", async (t) => {
    const server = await consul(t, { password: true, params: { ttl: 60, connect_timeout: 30 } })
    await managerOf(t, server).tryReserve("seat", 3_600_000)
    const dead = await holder(t, server.url("report", { ttl: 10 }))
    const { session } = (await server.admin.keys()).find(({ key }) => key.endsWith("/report/leader"))
    const keys = IDS.map((id) => `IPC-Mutex-RPM/${id}/leader`)
    await Promise.all(keys.map((key) => server.admin.call("PUT", `/v1/kv/${encodeURI(key)}?acquire=${session}`, "leader")))
    const sessions = await server.admin.sessions(), unlocked = new Set()
    let replies = ""
    const port = await startFront(t, server, (_, { body }) => { replies += body }, (body, url) => {
        for (const { KV } of url.startsWith("/v1/txn") ? JSON.parse(body) : [])
            if (KV.Verb === "unlock" && KV.Session === session)
                unlocked.add(KV.Key)
    })
    const waiter = await opened(t, server.url("report", {}, port))
    await dead.kill("SIGKILL")
    await Promise.all([ waiter.withLock(() => {}), waitFor(async () => {
        // Consul itself must not end the sessions. A renewal fails once the waiter has ended them.
        await Promise.allSettled(sessions.map(({ ID }) => server.admin.call("PUT", `/v1/session/renew/${ID}`)))
        return keys.every((key) => unlocked.has(key))
    }, { timeout: 120_000, every: 500, what: "the waiter to unlock all keys" }) ])
    assert.ok(!replies.includes("%reserved/seat"), "the waiter has read a reservation")
})
