// `release --pid` takes a lock from no other process.
import { test } from "node:test"
import assert from "node:assert/strict"
import { hostname } from "node:os"
import { managerOf } from "../support/world.mjs"
import { aborted } from "../support/manager/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { redis } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { PATIENT, run, start } from "./programs.mjs"

watchLeaks()
const PID = String(process.pid)

async function scene (t) {
    const server = await redis(t), url = server.url("", PATIENT)
    const call = async (word, ...options) => {
        const { code, stdout, stderr } = await run(t, "ipc-mutex", [ word, url, "--name", "job", ...options ])
        return `${code} ${stdout}${stderr}`
    }
    return { server, url, call, locks: managerOf(t, server, { label: "web" }, PATIENT) }
}

test("the same command, given twice, spares the next holder", async (t) => {
    const { url, call, locks } = await scene(t), stuck = await locks.lock("job")
    const next = start(t, "ipc-mutex", [ "exec", "--name", "job", url, "--", process.execPath, "-e", "console.log('in'); setInterval(() => {}, 1000)" ])
    await waitFor(async () => (await locks.query()).pending.length === 1, { timeout: 120_000, what: "the waiter" })
    assert.match(await call("release", "--pid", PID, "--host", "another"), /^1 ipc-mutex: lock "job" was not released: it is held .*by web/)
    assert.equal(stuck.signal.aborted, false)
    assert.match(await call("release", "--pid", PID, "--host", hostname()), /^0 released lock "job"/)
    assert.equal((await aborted(stuck.signal)).code, "ERR_LOCK_LOST")
    await next.says(/in\n/)
    const holder = await locks.leader("job")
    assert.match(await call("release", "--pid", PID, "--host", hostname()), new RegExp(`^1 .*not released: it is held .*pid ${holder.pid}\\)`))
    assert.deepEqual(await locks.leader("job"), holder)
    next.signal("SIGTERM")
    await next.end()
})

test("a reader of another process, or its pid on another host, stops the release", async (t) => {
    const { server, call, locks } = await scene(t), own = await locks.lock("job", { shared: true }), key = "{job/lock.IPC-Mutex-rpm}"
    const addReader = async (pid) => {
        await server.admin.command("HSET", `${key}:info`, "other-1", `s 0 30000 - - {"mode":"shared","host":"web-9","pid":${pid}}`)
        await server.admin.command("ZADD", `${key}:readers`, String(Date.now() + 3_600_000), "other-1")
    }
    await addReader(process.pid + 1)
    assert.match(await call("release", "--pid", PID), /^1 .*it is also held shared by host web-9/)
    await addReader(process.pid)
    assert.match(await call("release", "--pid", PID), /^1 .*on several hosts, so give --host/)
    assert.equal(own.signal.aborted, false)
})

test("a free lock is no failure, and a wrong pid is one of usage", async (t) => {
    const { call } = await scene(t)
    assert.match(await call("release", "--pid", PID), /^0 lock "job" is free/)
    for (const options of [ [ "--pid", "" ], [ "--pid", "0" ], [ "--pid", "12x" ], [ "--host", "web-1" ] ])
        assert.match(await call("release", ...options), /^64 .*--pid/)
})

test("status does not say that a job which threw has run", async (t) => {
    const { call, locks } = await scene(t)
    await assert.rejects(locks.once("job", { at: new Date("2001-02-03") }, () => Promise.reject(new Error("failed"))), /failed/)
    assert.match(await call("status"), /job "job" was started for the period from 2001-02-03\S+, which began \d+ d.* ago\nwithout retry, .*; with retry, /)
})
