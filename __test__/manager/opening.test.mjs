// The program's own code runs in the middle of a manager's first call.
import assert from "node:assert/strict"
import { createHook } from "node:async_hooks"
import { subscribe, unsubscribe } from "node:diagnostics_channel"
import { after, test } from "node:test"
import { LockManager } from "../../index.mjs"
import { PATIENT, main } from "../support/world.mjs"
import { startChild } from "../support/children.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { redis } from "../support/servers.mjs"

watchLeaks()
const server = await redis(after)

const ACTS = {
    asks: (locks) => locks.lock("other"),
    opens: (locks) => locks.open(),
    closes: (locks) => locks.close(),
    aborts: (locks, controller) => controller.abort()
}

for (const [ model, url ] of Object.entries({ spm: "spm:", mpm: "mpm:", redis: server.url("", PATIENT) })) {
    for (const [ name, act ] of Object.entries(ACTS))
        test(`${model}: an async hook that ${name} at any point of the first call leaves nothing behind`, async (t) => {
            const witness = new LockManager(url)
            t.after(() => witness.close())
            await witness.open()
            for (let point = 1, left = 0; left <= 0; point++) {
                const locks = new LockManager(url), controller = new AbortController(), calls = []
                left = point
                const hook = createHook({ init: () => --left === 0 && calls.push(act(locks, controller)) }).enable()
                calls.push(locks.lock("foo", { signal: controller.signal, timeout: 60_000 }))
                hook.disable()
                await Promise.allSettled(calls)
                await locks.close()
                assert.deepEqual(await witness.query(), { held: [], pending: [] }, `at point ${point}`)
            }
        })

    test(`${model}: a tracing subscriber's call stays behind those that waited for the opening`, async (t) => {
        const locks = new LockManager(url), called = [], served = [], calls = []
        t.after(() => locks.close())
        const ask = (who) => {
            called.push(who)
            calls.push(locks.withLock("foo", () => served.push(who)))
        }
        let starts = 0
        const started = () => ++starts === 1 && ask("subscriber")
        subscribe("tracing:ipc-mutex:acquire:start", started)
        t.after(() => unsubscribe("tracing:ipc-mutex:acquire:start", started))
        const first = locks.lock("other")
        ask("one")
        ask("two")
        await first
        await Promise.all(calls)
        assert.deepEqual([ served.length, served ], [ 3, called ])
    })
}

test("a manager stays whole if a test runner resets its modules between the constructor and the first call", async (t) => {
    const program = `
        import assert from "node:assert/strict"
        import { createRequire } from "node:module"
        const require = createRequire(process.argv[2]), { LockManager, MutexError } = require(process.argv[2])
        const [ closed, finished ] = [ new LockManager("spm:"), new LockManager("mpm:") ]
        for (const file of Object.keys(require.cache).filter((each) => each.endsWith(".js")))
            delete require.cache[file]
        let isAborted = false
        const { signal } = await closed.lock("a")
        signal.onabort = () => { isAborted = true }
        const closing = closed.close()
        assert.equal(isAborted, true)
        await assert.rejects(closed.lead("a", () => {}), MutexError)
        const early = finished.lock("b"), finishing = finished.shutdown(), lock = await early
        await new Promise(setImmediate)
        await finished.withLock("c", () => {})
        await Promise.all([ lock.release(), closing, finishing ])
    `
    await (await startChild(t, new URL(`data:text/javascript,${encodeURIComponent(program)}`), [ main ])).success()
})
