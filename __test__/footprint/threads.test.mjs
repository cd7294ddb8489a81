// A store costs no thread in a program that does not use it. MongoDB's resolver, for one, must not start with the addon.
import assert from "node:assert/strict"
import { test } from "node:test"
import { startChild } from "../support/children.mjs"
import { redis } from "../support/servers.mjs"

const PROGRAM = `
    import { readdir } from "node:fs/promises"
    // The first call starts the pool of Node.js.
    const threads = async () => (await readdir("/proc/self/task")).length
    await threads()
    const before = await threads(), added = async () => await threads() - before
    const { LockManager } = await import(${JSON.stringify(new URL("../../index.mjs", import.meta.url))})
    const counts = { loaded: await added() }
    counts.local = await new LockManager("spm:").withLock("a", added)
    counts.redis = await new LockManager(process.argv[2]).withLock("a", added)
    process.send({ name: "threads", counts })`

test("loading and a local lock start no thread, and a lock on Redis starts two", { skip: process.platform !== "linux" && "needs /proc" }, async (t) => {
    const url = (await redis(t)).url("", { ttl: 60, connect_timeout: 60 })
    const child = await startChild(t, `data:text/javascript,${encodeURIComponent(PROGRAM)}`, [ url ])
    assert.deepEqual((await child.message("threads")).counts, { loaded: 0, local: 0, redis: 2 })
})
