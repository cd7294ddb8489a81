// time limit: 600 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { spawn } from "node:child_process"
import { once } from "node:events"
import { worldOf } from "../jobs/world.mjs"
import { LockManager, manager } from "../support/manager/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { consul } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { network } from "./network.mjs"
import { HOUR, suite } from "./suite.mjs"
import { records, sweeping } from "./sweeping.mjs"

watchLeaks()
const server = await consul(after, { password: true }), world = { ...worldOf(server), reachesProcesses: true, keepsEnded: true }
suite("consul", world, [ network, sweeping ])

test("the record has its documented key and value", async (t) => {
    await manager(t, world).tryReserve("foo", HOUR, { owner: "a" })
    assert.match((await server.admin.keys()).find(({ key }) => key === "IPC-Mutex-RPM/%reserved/foo#").value, /^\d{13} \{"owner":"a","ms":3600000\}$/)
})

test("a sweep removes a record ten minutes after its end, which spares that of an agent whose clock is behind", async (t) => {
    const own = await consul(t), { ids } = await records(t, worldOf(own).url("")), proxy = await startProxy(own, t)
    let minutesBehind = 0
    const date = () => `Date: ${new Date(Date.now() - minutesBehind * 60_000).toUTCString()}`
    proxy.translate((bytes) => Buffer.from(bytes.toString("latin1").replace(/^Date: .*GMT/m, date()), "latin1"))
    for (minutesBehind of [ 11, 1 ]) {
        const behind = new LockManager(worldOf(own).url("", {}, proxy.port))
        await behind.reservation("any")
        await behind.tryReserve(`behind-${minutesBehind}`, 1).finally(() => behind.close())
    }
    const locks = manager(t, worldOf(own))
    await Promise.all(Array.from({ length: 100 }, async (_, n) => (await locks.tryReserve(`name-${n}`, HOUR)).release()))
    await locks.close()
    assert.deepEqual(await ids(), [ "behind-1" ])
})

test("a process closes and exits while the listing of its sweep goes on and on", async (t) => {
    const own = await consul(t), { perform } = await records(t, worldOf(own).url("")), proxy = await startProxy(own, t)
    // At 2 kB a second, their listing takes more than ten minutes.
    for (let n = 0; n < 5; n++)
        await perform({ id: `large-${n}`, body: "x".repeat(200_000) })
    let isListing = false
    proxy.screen((bytes) => {
        isListing ||= /reserved.*recurse/.test(bytes)
        if (isListing)
            proxy.trickle(10)
    })
    const program = `const locks = new (require("./index.js").LockManager)(${JSON.stringify(own.url("", { connect_timeout: 10 }, proxy.port))})
        let isAsked = false
        process.stdin.on("end", () => { isAsked = true }).resume()
        ;(async () => {
            for (let n = 0; !isAsked; n++)
                await locks.tryReserve("name-" + n, 1).catch(() => {})
            await locks.close()
        })()`
    const child = spawn(process.execPath, [ "-e", program ], { cwd: new URL("../../", import.meta.url), stdio: [ "pipe", "inherit", "inherit" ] })
    const exit = once(child, "exit")
    t.after(() => child.kill("SIGKILL"))
    await waitFor(() => isListing, { timeout: 240_000, what: "a sweep" })
    child.stdin.end()
    assert.deepEqual(await exit, [ 0, null ])
    assert.ok(proxy.bytes.replies < 1_000_000, "the listing has not ended")
})

test("the Date header decides about the end, and not the caller's clock", async (t) => {
    const proxy = await startProxy(server, t), past = new Date(Date.now() - 2 * HOUR).toUTCString()
    // To this manager, its own clock seems two hours ahead of the server's.
    proxy.translate((bytes) => Buffer.from(bytes.toString("latin1").replace(/^Date: .*GMT/m, `Date: ${past}`), "latin1"))
    const locks = new LockManager(world.url("", {}, proxy.port))
    try {
        const { token } = await locks.tryReserve("bar", HOUR)
        assert.equal(await locks.tryReserve("bar", HOUR), null)
        assert.ok((await manager(t, world).tryReserve("bar", HOUR)).token > token)
    }
    finally {
        await locks.close()
    }
})
