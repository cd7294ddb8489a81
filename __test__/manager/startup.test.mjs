// A manager's first call, while its server is not there yet.
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { setImmediate as nextTurn } from "node:timers/promises"
import { PATIENT } from "../support/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { redis } from "../support/servers.mjs"
import { LockManager, fresh } from "../support/manager/world.mjs"

watchLeaks()
const server = await redis(after, { password: true }), LONG = { timeout: 600_000 }, REFUSED = { code: "ERR_CONNECT" }

/** Declares a test whose manager finds its port closed until `proxy.pass()`. */
const starting = (title, body, urlOf = (url) => url) => test(title, async (t) => {
    const proxy = await startProxy(server, t), locks = new LockManager(urlOf(server.url("", PATIENT, proxy.port)))
    await proxy.refuse()
    await body(locks, proxy).finally(() => locks.close())
})

starting("calls with a timeout wait for the server, in their order, and the others do not", async (locks, proxy) => {
    const name = fresh(), served = []
    const calls = [
        locks.withLock(name, LONG, () => served.push(1)), locks.withLock(name, LONG, () => served.push(2)),
        locks.withLock([ fresh(), fresh() ], LONG, () => {}), locks.semaphore(name, { permits: 1 }).withLock(LONG, () => {})
    ]
    for (const call of [ () => locks.open(), () => locks.lock(name), () => locks.tryLock(name) ])
        await assert.rejects(call(), REFUSED)
    await proxy.pass()
    await Promise.all(calls)
    assert.deepEqual(served, [ 1, 2 ])
})

starting("a call without a timeout fails with the first attempt to connect", async (locks) => {
    const outcome = locks.lock("a").catch(({ code }) => code)
    await assert.rejects(locks.open(), REFUSED)
    assert.equal(await Promise.race([ outcome, nextTurn("pending") ]), REFUSED.code)
})

starting("when its time runs out, a call rejects with the failure to connect", async (locks) => {
    // Until a first attempt has failed, the error is ERR_TIMEOUT.
    for (let timeout = 50, code; code !== "ERR_CONNECT"; timeout *= 2) {
        ({ code } = await locks.lock("a", { timeout }).catch((error) => error))
        assert.match(code, /ERR_CONNECT|ERR_TIMEOUT/)
    }
})

starting("a signal and close() end the wait", async (locks) => {
    const controller = new AbortController()
    const aborted = assert.rejects(locks.lock("a", { ...LONG, signal: controller.signal }), { name: "AbortError" })
    const closed = assert.rejects(locks.lock("a", LONG), { code: "ERR_CLOSED" })
    await assert.rejects(locks.open(), REFUSED)
    controller.abort()
    await aborted
    await Promise.all([ locks.close(), closed ])
})

starting("close() does not leave a call waiting for a silent server", async (locks, proxy) => {
    await proxy.pass()
    proxy.freeze()
    const call = locks.lock("a"), closing = locks.close()
    await assert.rejects(call, { code: "ERR_CLOSED" })
    await proxy.pass()
    await closing
})

starting("shutdown() lets such a call finish", async (locks, proxy) => {
    const call = locks.withLock(fresh(), LONG, () => "ran")
    await assert.rejects(locks.open(), REFUSED)
    const ending = locks.shutdown()
    await proxy.pass()
    assert.deepEqual(await Promise.all([ call, ending ]), [ "ran", undefined ])
})

starting("a wrong password ends the wait", async (locks, proxy) => {
    const call = assert.rejects(locks.lock("a", LONG), { code: "ERR_AUTH" })
    await assert.rejects(locks.open(), REFUSED)
    await proxy.pass()
    await call
}, (url) => url.replace("@", "wrong@"))
