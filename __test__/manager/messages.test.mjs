// What a name does to messages, and what the cause adds to them.
import { test } from "node:test"
import assert from "node:assert/strict"
import { execFile } from "node:child_process"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { createServer } from "ipc-mutex/testing"
import { LockManager, MutexError } from "../../index.mjs"
import { Background } from "../../lib/adapters/nestjs/background.js"
import { takeAll } from "../../lib/calls/sets/several.js"
import { rejection } from "../support/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { waitFor } from "../support/waiting.mjs"
import { warningsOf } from "../support/warnings.mjs"

watchLeaks()

const FORGED = "a\nb\x1b[2J\x9b\u2028\u202e", SHOWN = String.raw`a\nb\u001b[2J\u009b\u2028\u202e`

function manager (t, options, url = "spm:") {
    const locks = new LockManager(url, options)
    t.after(() => locks.close())
    return locks
}

/** The timeout of a call for `name`, which another manager holds. */
async function timeoutOf (t, name, options) {
    await manager(t, options).lock(name)
    const locks = manager(t, options)
    await locks.open()
    return await rejection(locks.lock(name, { timeout: 1 }))
}

test("an error and its cause show control characters as escapes", async (t) => {
    const { message, cause } = await timeoutOf(t, FORGED, { prefix: "\r" })
    assert.equal(message, `lock "${SHOWN}" was not acquired within 1 ms`)
    assert.equal(cause.message, `the lock's full name is "\\r${SHOWN}"`)
    assert.equal(new MutexError("ERR_SERVER", "refused", FORGED).cause.stack, `Error: ${SHOWN}`)
})

test("other names read as they are, and a timeout that lacks nothing has no cause", async (t) => {
    const name = "größe \"1\" \\ 👩‍💻", error = await timeoutOf(t, name)
    assert.equal(error.message, `lock "${name}" was not acquired within 1 ms`)
    assert.equal("cause" in error, false)
})

test("the error of a wrong argument shows escapes", (t) => {
    assert.throws(() => manager(t, { "tls\x9b": true }), { name: "TypeError", message: /"tls\\u009b"/ })
})

test("a warning shows escapes, and its stack keeps its lines", async (t) => {
    const warnings = warningsOf(t, "IPC_MUTEX_LONG_HOLD")
    await manager(t, { warnAfter: 1 }).withLock(FORGED, () => waitFor(() => warnings.length > 0))
    const [ first, ...frames ] = warnings[0].split("\n")
    assert.ok(first.startsWith(`lock "${SHOWN}" has been held`), first)
    assert.ok(frames.length > 0 && frames.every((frame) => /^ +at /.test(frame)), warnings[0])
})

test("the debug log shows escapes in the reason of a caller's signal", async () => {
    const program = `const locks = new (require(process.argv[1]).LockManager)("spm:")
        locks.open().then(() => locks.lock("a", { signal: AbortSignal.abort(new Error("x\\ny")) })).catch(() => locks.close())`
    const { stderr } = await promisify(execFile)(process.execPath, [ "-e", program, fileURLToPath(new URL("../../index.js", import.meta.url)) ],
        { env: { ...process.env, NODE_DEBUG: "ipc-mutex" } })
    assert.match(stderr, /not acquired: x\\ny$/m)
})

test("the NestJS adapter logs a leader's failure in one line, with the frames of its stack", async () => {
    const logged = [], background = new Background({}, { error: (...words) => logged.push(...words) })
    await background.campaign("@Leader", "a", () => {
        void background.stop()
        throw new Error(FORGED)
    })
    assert.equal(logged[0], `@Leader("a") failed: ${SHOWN}`)
    assert.ok(logged[1].startsWith(`Error: ${SHOWN}\n    at `), logged[1])
})

test("the cause of a permit's timeout names the semaphore", async (t) => {
    const semaphore = manager(t, { prefix: "shop:" }).semaphore("uploads", { permits: 1 })
    await semaphore.lock()
    const { message, cause } = await rejection(semaphore.lock({ timeout: 1 }))
    assert.match(message, /^lock "uploads" was not acquired within 1 ms/)
    assert.equal(cause.message, "the lock is a permit of semaphore \"shop:uploads\"")
})

test("the timeouts of several names and of a nested call have the full name", async (t) => {
    const locks = manager(t, { prefix: "shop:", reentrant: true })
    await manager(t, { prefix: "shop:" }).lock("b")
    await locks.open()
    assert.equal((await rejection(locks.lock([ "a", "b" ], { timeout: 1 }))).cause.message, "the lock's full name is \"shop:b\"")
    await locks.withLock("c", async () => {
        let leave
        const left = new Promise((resolve) => { leave = resolve }), first = locks.withLock("c", () => left)
        const error = await rejection(locks.withLock("c", { timeout: 1 }, () => {}))
        leave()
        await first
        assert.equal(error.cause.message, "the lock's full name is \"shop:c\"")
    })
})

test("a call for several names asks again after a try has timed out, with a prefix as without", async (t) => {
    for (const options of [ {}, { prefix: "shop:" } ]) {
        const timeout = await timeoutOf(t, "held", options), locks = manager(t, options)
        const set = await takeAll([ [ "x" ], [ "y" ] ], {}, ([ name ]) => locks.lock(name), () => Promise.reject(timeout))
        assert.deepEqual(set.names, [ "x", "y" ])
    }
})

test("the cause of a timeout in an outage keeps its code, and gains the full name", async (t) => {
    const server = createServer(), locks = manager(t, { prefix: "shop:" }, server.url)
    t.after(() => server.close())
    await locks.open()
    server.disconnect()
    const { cause } = await rejection(locks.lock("a", { timeout: 1 }))
    server.reconnect()
    assert.equal(cause.code, "ERR_CONNECT")
    assert.match(cause.message, /.; the lock's full name is "shop:a"$/)
})
