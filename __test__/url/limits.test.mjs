// The limits on URLs, names and labels.
import { test } from "node:test"
import assert from "node:assert/strict"
import { LockManager, Mutex } from "ipc-mutex"
import advisoryLock from "ipc-mutex/advisory-lock"
import { redis } from "../support/servers.mjs"

test("a URL that is far too long is refused as it is, before it is escaped", () => {
    const url = "rpm+redis://h/a".padEnd(59_999) + "b"
    for (const read of [ () => new Mutex(url), () => new LockManager(url), () => advisoryLock(url) ])
        assert.throws(read, { code: "ERR_INVALID_URL", message: /^URL too long: 60000 bytes/ })
})

test("too long a name and too many names are refused before the manager logs in", async (t) => {
    const server = await redis(t), name = "中".repeat(4097), tooLong = { code: "ERR_INVALID_URL", message: /^name too long/ }
    const locks = new LockManager(server.url(""), { credentials: () => assert.fail("logs in") })
    t.after(() => locks.close())
    await assert.rejects(locks.lock(name), tooLong)
    await assert.rejects(locks.tryLock([ "a", name ]), tooLong)
    await assert.rejects(locks.withLock(name, assert.fail), tooLong)
    await assert.rejects(locks.request(name, assert.fail), tooLong)
    await assert.rejects(locks.lock(new Array(100_001)), { code: "ERR_OUT_OF_RANGE", message: /at most 100000 names/ })
    assert.throws(() => new Mutex("spm:", { name }), tooLong)
})

test("a label may have 4096 bytes", async (t) => {
    const label = "ä".repeat(2048), locks = new LockManager("spm:", { label })
    t.after(() => locks.close())
    await locks.lock("a")
    assert.equal((await locks.query()).held[0].label, label)
    assert.throws(() => new LockManager("spm:", { label: `${label}x` }), { code: "ERR_OUT_OF_RANGE" })
    assert.throws(() => new Mutex("spm:a", { label: `${label}x` }), { code: "ERR_OUT_OF_RANGE" })
})

test("a mutex has one name, which is text", () => {
    assert.throws(() => new Mutex("spm:", { name: 42 }), { code: "ERR_INVALID_ARG_TYPE" })
    assert.throws(() => new Mutex("spm:", { name: undefined }), { message: "no mutex id given" })
    assert.throws(() => new LockManager("spm:", { name: "job" }), { code: "ERR_INVALID_ARG_VALUE" })
})
