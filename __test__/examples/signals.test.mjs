// The examples stay right if a lock ends during their first step.
import assert from "node:assert/strict"
import { once } from "node:events"
import { test } from "node:test"
import { oncePerRelease } from "../../examples/recipes/release.mjs"
import { createLocks } from "../../examples/switch/locks.mjs"
import { LockManager } from "../../index.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { served } from "../testing/served.mjs"
import { filesIn, page, pagesIn } from "./blocks.mjs"

watchLeaks()

const filesWith = (pattern) => [ "README.md", ...pagesIn("docs"), ...filesIn("examples") ].filter((path) => pattern.test(page(path)))

/** A lock whose lease can end as in a paused process: only the next read of `signal` shows the loss. */
function expiringLock () {
    const controller = new AbortController()
    return {
        hasExpired: false,
        get signal () {
            if (this.hasExpired)
                controller.abort(new Error("expired"))
            return controller.signal
        }
    }
}

const granting = (lock) => ({ withLock: async (_name, _options, fn) => fn(lock) })

test("no example or page keeps a lock's signal in a parameter, or waits for an abort that may be past", () => {
    assert.deepEqual(filesWith(/\(\{[\w, ]*\bsignal\b[\w, ]*\}\) =>/), [])
    assert.deepEqual(filesWith(/(?<!\.aborted\).*\s+)await once\([\w.]+, "abort"\)/), [])
})

for (const file of [ "shutdown/bank.mjs", "nextjs/main.js", "nitro/main.mjs" ])
    for (const event of [ "shutdown", "loss" ])
        test(`${file}: the leader ends after a ${event} during its first step`, async (t) => {
            const { server, locks } = served(t)
            const source = /\.lead\(.*(async [^]*?^\})/m.exec(page(`examples/${file}`))[1].replace(/console\.log\(.*/, "await firstStep()")
            const leaderWith = new Function("once", "console", "database", "firstStep", `return ${source}`)
            await new Promise((resolve, reject) => locks.lead("auditor", async (term) => {
                const firstStep = () => Promise.all([ once(term.signal, "abort"), event === "loss" ? server.lose("auditor") : void locks.shutdown() ])
                await leaderWith(once, { log () {} }, { incr () {} }, firstStep)(term).then(resolve, reject)
                locks.shutdown()
            }))
        })

for (const expected of [ [ "has" ], [ "has", "task" ] ])
    test(`release.mjs takes no further step after a pause in "${expected.at(-1)}"`, async () => {
        const lock = expiringLock(), steps = []
        const step = (name) => async () => { lock.hasExpired = steps.push(name) >= expected.length }
        await assert.rejects(oncePerRelease(granting(lock), { has: step("has"), add: step("add") }, "2", step("task")), /expired/)
        assert.deepEqual(steps, expected)
    })

for (const expected of [ [ "has" ], [ "has", "task", "add" ] ])
    test(`release.mjs ${expected.length > 1 ? "finishes its task" : "begins no task"} after SIGTERM, and leaves no listener`, async (t) => {
        const steps = [], before = process.listeners("SIGTERM"), signalled = expected.length > 1 ? "task" : "has"
        const step = (name) => async () => {
            steps.push(name)
            if (name === signalled)
                process.listeners("SIGTERM").find((listener) => !before.includes(listener))()
        }
        const mayServe = await oncePerRelease(served(t).locks, { has: step("has"), add: step("add") }, "2", step("task"))
        assert.deepEqual([ mayServe, steps, process.listeners("SIGTERM") ], [ false, expected, before ])
    })

test("transfer.mjs writes nothing after a pause in its read", async () => {
    const lock = expiringLock(), source = /const transfer = ([^]*?^\}\))/m.exec(page("examples/transfer.mjs"))[1]
    async function mget () {
        lock.hasExpired = true
        return [ 100, 100 ]
    }
    const transfer = new Function("locks", "redis", `return ${source}`)(granting(lock), { mget, mset: assert.fail })
    await assert.rejects(transfer("anna", "ben", 1), /expired/)
})

for (const [ step, index ] of [ [ "table", 0 ], [ "both", 0 ], [ "both", 1 ] ])
    test(`switch/locks.mjs, step "${step}": the work sees that lock ${index + 1} expired in a pause`, async (t) => {
        const held = [], locks = createLocks("postgres://127.0.0.1/unused", step)
        t.mock.method(LockManager.prototype, "withLock", (_name, _options, fn) => {
            held.push(expiringLock())
            return fn(held.at(-1))
        })
        await locks.withLock("order", (lock) => {
            assert.equal(lock.signal.aborted, false)
            held[index].hasExpired = true
            assert.throws(() => lock.signal.throwIfAborted(), /expired/)
        })
        await locks.shutdown()
    })
