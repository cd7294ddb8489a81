// `shutdown()` while a grace period withholds grants.
import assert from "node:assert/strict"
import { test } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { redis } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { backdate, processOf, timesOutInGrace } from "./topology.mjs"

watchLeaks()

/** The period outlasts the test. */
const WITHHELD = { grace: 600 }

const keysOf = (server) => server.admin.command("KEYS", "*/lock.IPC-Mutex-rpm")
const namesOn = async (server) => (await keysOf(server)).map((key) => key.split("/")[0]).sort()
const untilLocks = (server, ...names) => waitFor(async () => `${await namesOn(server)}` === `${names}`, { what: `the locks ${names}` })

test("calls whose work has not begun end with the shutdown, and leave no lock and no mark", async (t) => {
    const server = await redis(t), locks = processOf(t, server, WITHHELD), never = () => assert.fail("the work has begun")
    processOf(t, server, WITHHELD).lock("foreign").catch(() => {})
    await untilLocks(server, "foreign")
    const rejected = [
        locks.withLock("a", never), locks.withLock("a", never), locks.tryLock("b"), locks.withLock([ "c", "d" ], never),
        locks.semaphore("e", { permits: 2 }).withLock(never), locks.withLock("foreign", never), locks.tryLock("foreign")
    ].map((call) => assert.rejects(call, { code: "ERR_CLOSED" }))
    const job = locks.once("f", { every: 3_600_000 }, never), schedule = locks.schedule("g", { cron: "* * * * * *" }, never)
    const leader = locks.lead("h", (_term) => never())
    await untilLocks(server, "%permits%e", "a", "b", "c", "d", "f", "foreign", "g", "h")
    await locks.shutdown()
    await Promise.all([ ...rejected, schedule, leader ])
    assert.deepEqual(await job, { ran: false, reason: "closing" })
    await untilLocks(server, "foreign")
    assert.deepEqual(await server.admin.command("KEYS", "*:period"), [])
})

test("so does a call that is withheld only after the shutdown has begun", async (t) => {
    const locks = processOf(t, await redis(t), WITHHELD)
    await Promise.all([ assert.rejects(locks.withLock("a", () => {}), { code: "ERR_CLOSED" }), locks.shutdown() ])
})

test("the short period of a new server on this machine is waited out", async (t) => {
    const locks = processOf(t, await redis(t), { grace: undefined, ttl: 60 })
    assert.deepEqual(await Promise.all([ locks.withLock("a", () => "done"), locks.shutdown() ]), [ "done", undefined ])
})

test("a call goes on while work under another lock may wait for it", async (t) => {
    const [ former, next ] = await Promise.all([ redis(t, { config: [ "repl-diskless-sync-delay 0" ] }), redis(t) ])
    const proxy = await startProxy(former, t)
    await next.follow(former)
    await former.promote(0)
    const locks = processOf(t, former, { ...WITHHELD, ttl: 9 }, proxy.port)
    await locks.open()
    await backdate(former, 600_000)
    const outer = await locks.lock("outer")
    await untilLocks(next, "outer")
    await next.promote(0)
    proxy.turnTo(next.port)
    await timesOutInGrace({ lock: (options) => locks.lock("probe", options) })
    const inner = locks.withLock("inner", () => "done"), shutdown = locks.shutdown()
    await timesOutInGrace({ lock: (options) => locks.lock("inner", options) })
    await backdate(next, 600_000)
    assert.equal(await inner, "done")
    await outer.release()
    await shutdown
})

test("so it does for a job that the restart has cost its lock", async (t) => {
    const [ former, next ] = await Promise.all([ redis(t), redis(t) ]), proxy = await startProxy(former, t)
    await Promise.all([ former.promote(0), next.promote(0) ])
    const locks = processOf(t, former, { ...WITHHELD, ttl: 9 }, proxy.port)
    await locks.open()
    await backdate(former, 600_000)
    let inner
    const job = locks.once("job", { every: 3_600_000 }, async ({ signal }) => {
        proxy.turnTo(next.port)
        await waitFor(() => signal.aborted, { what: "the loss" })
        inner = await locks.withLock("inner", () => "done")
    })
    const ended = assert.rejects(job, { code: "ERR_LOCK_LOST" })
    await waitFor(async () => (await keysOf(next)).includes("inner/lock.IPC-Mutex-rpm"), { what: "the inner call" })
    const shutdown = locks.shutdown()
    await timesOutInGrace({ lock: (options) => locks.lock("inner", options) })
    await backdate(next, 600_000)
    await Promise.all([ ended, shutdown ])
    assert.equal(inner, "done")
})
