// What a program or a test runner around the package may put in the place of things, and what must not matter.
import { test } from "node:test"
import assert from "node:assert/strict"
import { createHook } from "node:async_hooks"
import { readdirSync, readFileSync } from "node:fs"
import { startChild } from "../support/children.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { Mutex, main } from "../support/world.mjs"

watchLeaks()

const program = (source, before) => new URL(`data:text/javascript,${encodeURIComponent(`
    import { createRequire } from "node:module"
    ${before}
    const Mutex = createRequire(process.argv[2])(process.argv[2])
    const results = []
    const done = () => {
        process.send({ name: "results", results })
        process.disconnect()
    }
    ${source}
`)}`)

async function results (t, source, options, before = "") {
    const child = await startChild(t, program(source, before), [ main ], options)
    const heard = await child.message("results", { timeout: 60_000 })
    await child.success()
    return heard.results
}

test("timers that stand still, put in place of the real ones once the package is loaded, stop nothing", async (t) => {
    const heard = await results(t, `
        const still = () => ({ ref () {}, unref () {} })
        for (const name of [ "setImmediate", "queueMicrotask", "setInterval" ])
            globalThis[name] = still
        globalThis.setTimeout = () => { throw new Error("this timer would never fire") }
        process.nextTick = still
        Object.defineProperty(performance, "now", { value: () => 0 })
        for (const url of [ "spm:x", "mpm:x" ]) {
            const mutex = new Mutex(url), other = new Mutex(url)
            await mutex.open()
            await other.open()
            mutex.on("acquire", () => results.push("acquire"))
            await mutex.acquire()
            results.push(await other.lock({ timeout: 5 }).catch(({ code }) => code))
            await mutex.release()
            results.push(await other.withLock(() => 42))
            await mutex.close()
            await other.close()
        }
        done()
    `)
    assert.deepEqual(heard, [ "acquire", "ERR_TIMEOUT", 42, "acquire", "ERR_TIMEOUT", 42 ])
})

test("a package that was loaded under fake timers has the real ones when they are back", async (t) => {
    const before = `
        import timers from "node:timers"
        const { setTimeout } = timers
        timers.setTimeout = Object.assign(() => {}, { clock: "as Sinon has it" })
    `
    const heard = await results(t, `
        Object.assign(timers, { setTimeout })
        const mutex = new Mutex("spm:x")
        await mutex.open()
        await mutex.acquire()
        results.push(await mutex.lock({ timeout: 5 }).catch(({ code }) => code))
        await mutex.close()
        done()
    `, undefined, before)
    assert.deepEqual(heard, [ "ERR_TIMEOUT" ])
})

test("under fake timers, a call that waits sets no timer of its own", async (t) => {
    const before = `
        import timers from "node:timers"
        let count = 0
        timers.setTimeout = Object.assign(() => { count++ }, { clock: "as Sinon has it" })
    `
    const heard = await results(t, `
        const locks = new Mutex.LockManager("spm:"), lock = await locks.lock("a"), second = locks.lock("a")
        results.push(count)
        await lock.release()
        await second
        await locks.close()
        done()
    `, undefined, before)
    assert.deepEqual(heard, [ 0 ])
})

test("a package that was loaded under a fake setImmediate() does not wait for it", async (t) => {
    const before = `
        import timers from "node:timers"
        const { setImmediate } = timers
        timers.setImmediate = Object.assign(() => {}, { clock: "as Sinon has it" })
    `
    const heard = await results(t, `
        for (const isFake of [ true, false ]) {
            if (!isFake)
                Object.assign(timers, { setImmediate })
            const mutex = new Mutex("spm:x", { detectDeadlocks: true })
            await mutex.open()
            await mutex.acquire()
            results.push(await mutex.acquire().catch(({ code }) => code))
            await mutex.close()
        }
        done()
    `, undefined, before)
    assert.deepEqual(heard, [ "ERR_DEADLOCK", "ERR_DEADLOCK" ])
})

test("a package that was loaded under a fake nextTick() lets the process end", async (t) => {
    const before = `
        const { nextTick } = process
        process.nextTick = Object.assign(() => {}, { clock: "as Sinon has it" })
    `
    const heard = await results(t, `
        Object.assign(process, { nextTick })
        results.push(await new Mutex.LockManager("spm:").withLock("a", async () => 42))
        done()
    `, undefined, before)
    assert.deepEqual(heard, [ 42 ])
})

// OpenTelemetry's AsyncHooksContextManager drops the current context at the end of any scope.
test("a release enters no other asynchronous scope in the step of its caller", async (t) => {
    const mutex = new Mutex("spm:scopes")
    await mutex.open()
    t.after(() => mutex.close())
    const lock = await mutex.lock(), next = mutex.lock()
    let entered = 0
    const hook = createHook({ before: () => { entered++ } }).enable()
    lock.release()
    hook.disable()
    await (await next).release()
    assert.equal(entered, 0)
})

test("once all is closed, nothing looks as if it kept the process alive, which Jest's --detectOpenHandles would tell", async (t) => {
    const heard = await results(t, `
        const open = new Map()
        const hook = createHook({
            init: (id, type, _, resource) => { if (/mutex/i.test(type)) open.set(id, resource) },
            destroy: (id) => open.delete(id)
        }).enable()
        channel("tracing:ipc-mutex:hold:start").subscribe(() => {})
        for (const url of [ "spm:", "mpm:" ])
            for (const detectDeadlocks of [ false, true ]) {
                const locks = new Mutex.LockManager(url, { detectDeadlocks })
                await locks.withLock([ "a", "b" ], () => {})
                await locks.close()
            }
        // Async hooks hear of a resource's end some turns of the event loop later.
        const alive = () => [ ...open.values() ].filter((resource) => resource.hasRef?.() !== false).length
        for (let turn = 0; turn < 500 && alive() > 0; turn++)
            await new Promise((resolve) => setTimeout(resolve, 10))
        hook.disable()
        results.push(open.size > 0, alive())
        done()
    `, {}, "import { createHook } from 'node:async_hooks'; import { channel } from 'node:diagnostics_channel'")
    assert.deepEqual(heard, [ true, 0 ])
})

test("a clock that jumps, put in place of the real one, ends no wait of LockManager", async (t) => {
    const heard = await results(t, `
        let time = 0
        const fake = () => time += 1e9
        Object.defineProperty(performance, "now", { value: fake, writable: true, configurable: true })
        for (const url of [ "spm:", "mpm:" ]) {
            const locks = new Mutex.LockManager(url)
            const lock = await locks.lock("b")
            const both = locks.lock([ "a", "b" ], { timeout: 60_000 })
            both.catch(() => {})
            await locks.query()
            // A timer that is over at once would be over before this one.
            await new Promise((resolve) => setTimeout(resolve, 1))
            await lock.release()
            await (await both).release()
            results.push("got both")
            await locks.close()
        }
        done()
    `)
    assert.deepEqual(heard, [ "got both", "got both" ])
})

test("with NODE_DEBUG a program does what it does without, and looks for no deadlocks", async (t) => {
    const source = `
        const mutex = new Mutex("spm:x"), other = new Mutex("spm:x")
        await mutex.open()
        await other.open()
        const first = [ mutex.acquire(), mutex.release() ]
        await Promise.all(first)
        await mutex.acquire()
        const second = mutex.acquire()
        const third = other.acquire()
        setTimeout(() => mutex.release(), 20)
        results.push(await second.then(() => "let in", ({ code }) => code))
        await mutex.release()
        await third
        const closing = [ mutex.acquire().catch(({ code }) => results.push(code)), mutex.close() ]
        await other.release()
        await Promise.all(closing)
        await mutex.open()
        const waitsForItself = mutex.withLock(() => mutex.acquire()).catch(({ code }) => results.push(code))
        for (let turn = 0; turn < 10; turn++)
            await new Promise(setImmediate)
        await mutex.close()
        await waitsForItself
        await mutex.open()
        const step = [ mutex.acquire().then(() => results.push("acquired"), ({ code }) => results.push(code)), mutex.close() ]
        await Promise.all(step)
        await other.close()
        done()
    `
    const plain = await results(t, source), debugged = await results(t, source, { env: { NODE_DEBUG: "ipc-mutex" } })
    assert.deepEqual(plain, [ "let in", "ERR_CLOSED", "ERR_CLOSED", "acquired" ])
    assert.deepEqual(debugged, plain)
})

test("with NODE_DEBUG a program that hangs shows which lock it waits for", async (t) => {
    const child = await startChild(t, program(`
        const mutex = new Mutex("spm:x"), locks = new Mutex.LockManager("spm:")
        await mutex.open()
        await mutex.acquire()
        mutex.lock({ shared: true }).catch(() => {})
        locks.lock("x").catch(() => {})
        await mutex.tryLock()
        done()
    `, ""), [ main ], { env: { NODE_DEBUG: "ipc-mutex" } })
    await child.message("results", { timeout: 60_000 })
    await child.kill("SIGKILL")
    assert.deepEqual(child.stderr.match(/x: .*/g), [ "x: open", "x: acquire (exclusive)", "x: waits (shared)", "x: waits (exclusive)" ])
})

test("no code of the program runs while a state changes: getters of reasons, Error.prepareStackTrace() and frozen messages of spans", async (t) => {
    const source = `
        import { subscribe } from "node:diagnostics_channel"
        for (const part of [ "acquire:start", "hold:start" ])
            subscribe("tracing:ipc-mutex:" + part, Object.freeze)
        const fail = () => { throw new Error("looked at") }
        const mutex = new Mutex("spm:x", { detectDeadlocks: true })
        await mutex.open()
        for (const prepare of [ fail, () => null, (_error, sites) => sites, undefined ]) {
            Error.prepareStackTrace = prepare
            const lock = await mutex.lock()
            const controller = new AbortController()
            const reason = { get message () { return fail() }, get code () { return fail() } }
            const call = mutex.acquire({ signal: controller.signal }).catch((error) => results.push(error === reason))
            controller.abort(reason)
            await call
            const { message } = await mutex.lock().catch((error) => error)
            results.push(message.match(/data:|an unknown place/)[0])
            await lock.release()
        }
        await mutex.close()
        done()
    `
    const expected = [ "an unknown place", "an unknown place", "data:", "data:" ].flatMap((place) => [ true, place ])
    for (const env of [ {}, { NODE_DEBUG: "ipc-mutex" } ])
        assert.deepEqual(await results(t, source, { env }), expected)
})

test("a URL of another realm is one by its shape", () => {
    const { href, protocol } = new URL("spm:foreign")
    assert.equal(new Mutex({ href, protocol }).id, "foreign")
})

test("where deadlocks cannot be found, the option is refused", async (t) => {
    const heard = await results(t, `
        for (const runtime of [ "bun", "deno" ]) {
            Object.defineProperty(process.versions, runtime, { value: "1.0.0", configurable: true })
            try {
                new Mutex("spm:x", { detectDeadlocks: true })
            }
            catch ({ code, message }) {
                results.push(code, message)
            }
            new Mutex("spm:x", { detectDeadlocks: false })
            delete process.versions[runtime]
        }
        done()
    `)
    assert.deepEqual([ heard[0], heard[2] ], Array(2).fill("ERR_FEATURE_UNAVAILABLE_ON_PLATFORM"))
    assert.match(heard[1], /"detectDeadlocks" is not available: Bun /)
    assert.match(heard[3], /"detectDeadlocks" is not available: Deno /)
})

test("on Deno, no call is the first to load a built-in module: that would run the program's microtasks in the middle of it", async (t) => {
    // The main entry loads neither folder.
    const isReached = ({ name }) => name !== "cli" && name !== "shutdown"
    const required = (url) => readdirSync(url, { withFileTypes: true }).filter(isReached).flatMap((entry) => entry.isDirectory()
        ? required(new URL(`${entry.name}/`, url))
        : readFileSync(new URL(entry.name, url), "utf8").match(/(?<=require\(")node:\w+/g) ?? [])
    const loaded = await results(t, "results.push(...loaded); done()", undefined, `
        Object.defineProperty(process.versions, "deno", { value: "2.5.1" })
        const loaded = new Set(), { prototype } = createRequire(process.argv[2])("node:module"), { require: real } = prototype
        prototype.require = function (name) {
            loaded.add(name)
            return real.call(this, name)
        }
    `)
    const needed = [ ...new Set(required(new URL("../../lib/", import.meta.url))) ]
    assert.ok(needed.includes("node:net"))
    assert.deepEqual(needed.filter((name) => !loaded.includes(name)), [])
})
