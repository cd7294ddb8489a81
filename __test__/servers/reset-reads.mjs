// Reads after a gateway has dropped the idle connections, and resets each at its next use.
import assert from "node:assert/strict"
import { LockManager } from "../../index.mjs"
import { Inspector } from "../../lib/inspector.js"
import { atEnd } from "../support/ending.mjs"
import { startProxy } from "../support/proxy.mjs"

export async function checkReadsAfterResets (t, server) {
    const proxy = await startProxy(server), url = server.url("", { ttl: 600, connect_timeout: 120 }, proxy.port)
    const locks = new LockManager(url), inspector = new Inspector({ url, name: "job" })
    atEnd(t, () => Promise.all([ locks.close(), inspector.close() ]).finally(() => proxy.close()))
    await inspector.open()
    await locks.once("job", { at: new Date("2020-01-01") }, () => {})
    await locks.tryReserve("seat", 3_600_000, { owner: "ann" })
    const reads = {
        // First, because it fills the pools with connections.
        "concurrent calls": () => Promise.all([ ..."abcdefgh" ].flatMap((name) => [ locks.isLocked(name), locks.lastPeriod(name) ])),
        "isLocked()": () => locks.isLocked("free"),
        "leader()": () => locks.leader("free"),
        "lastPeriod()": () => locks.lastPeriod("job"),
        "query()": async () => (await locks.query()).pending,
        "reservation()": async () => (await locks.reservation("seat")).owner,
        "the list of jobs": async () => (await inspector.jobs()).length,
        "the list of reservations": async () => (await inspector.reservations()).length
    }
    for (const [ name, read ] of Object.entries(reads))
        await t.test(name, async () => {
            const before = await read()
            proxy.resetAtNextUse()
            assert.deepEqual(await read(), before)
        })
}
