// time limit: 600 s
import assert from "node:assert/strict"
import { execFileSync } from "node:child_process"
import { after, test } from "node:test"
import { LockManager } from "../../index.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { redis } from "../support/servers.mjs"
import { PATIENT } from "../support/world.mjs"
import { suite } from "./suite.mjs"

watchLeaks({ grace: 120_000 })
const server = await redis(after, { password: true })
suite({ name: "redis", isReference: true, url: (id, params) => server.url(id, { ...PATIENT, ...params }), listsAll: true })

test("query() leaves out a key that only looks like a lock's, and says why if the server refuses", async (t) => {
    const server = await redis(t)
    const locks = new LockManager(server.url("", PATIENT))
    t.after(() => locks.close())
    await server.admin.command("LPUSH", "list/lock.IPC-Mutex-rpm", "x")
    await locks.withLock("foo", async () => assert.deepEqual((await locks.query()).held.map(({ name }) => name), [ "foo" ]))
    await server.admin.command("SETBIT", "bits/lock.IPC-Mutex-rpm", "0", "1")
    assert.deepEqual((await locks.query()).held.map(({ name }) => name), [ "bits" ], "any string takes the lock")
    await server.admin.command("ACL", "SETUSER", "default", "-@scripting")
    await assert.rejects(locks.query(), { code: "ERR_AUTH" })
})

test("the signal of a set shows a theft to a thread that never yields", async (t) => {
    const url = server.url("", PATIENT), locks = new LockManager(url)
    t.after(() => locks.close())
    const set = await locks.lock([ "batch-1", "batch-2" ])
    assert.equal(set.signal.aborted, false)
    const thief = `new (require("./index.js").LockManager)(process.argv[1]).withLock("batch-2", { steal: true }, () => {})`
    execFileSync(process.execPath, [ "-e", thief, url ], { cwd: new URL("../../", import.meta.url) })
    for (let looks = 0; !set.signal.aborted && looks < 6000; looks++)
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10)
    assert.equal(set.signal.reason?.code, "ERR_LOCK_LOST")
})
