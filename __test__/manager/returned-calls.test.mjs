// detectDeadlocks and an async function that returns a nested call without awaiting it.
import assert from "node:assert/strict"
import { EventEmitter, once } from "node:events"
import { test } from "node:test"
import { setImmediate as turn } from "node:timers/promises"
import { LockManager, Mutex } from "../../index.mjs"
import { runtime } from "../support/runtime.mjs"

const skip = runtime !== "node" && "only Node.js has detectDeadlocks"
const add = async (locks, name = "cart") => locks.withLock(name, () => "added")
const addLater = async (locks) => { await turn(); return add(locks) }

async function open (t) {
    const locks = new LockManager("spm:", { detectDeadlocks: true })
    t.after(() => locks.close())
    await locks.open()
    return locks
}

/** The detector judges in the turn of the event loop after a step, and no function here takes more than a few turns. */
async function judged () {
    for (let count = 0; count < 20; count++)
        await turn()
    return "still waiting"
}

for (const [ title, holder ] of Object.entries({
    "returns the call": add,
    "awaits a method that returns it": async (locks) => { await add(locks) },
    "awaits a method that returns it after other work": async (locks) => { await addLater(locks) },
    "returns such a method": addLater,
    "returns it from then()": (locks) => turn().then(() => add(locks)).finally(() => {}),
    "awaits several": (locks) => Promise.all([ add(locks), add(locks) ]),
    "returns a thenable that only forwards to it": (locks) => { const call = add(locks); return { then: call.then.bind(call) } },
    "returns lock()": async (locks) => locks.lock("cart"),
    "returns a call for several names": (locks) => add(locks, [ "cart", "stock" ]),
    "returns it under another lock": async (locks) => locks.withLock("user", () => add(locks))
}))
    test(`a holder that ${title} gets ERR_DEADLOCK`, { skip }, async (t) => {
        const locks = await open(t)
        for (const [ name, options = {} ] of [ [ "cart" ], [ [ "cart", "order" ] ], [ "cart", { rejectOnLoss: true } ] ])
            await assert.rejects(Promise.race([ locks.withLock(name, options, () => holder(locks)), judged() ]), { code: "ERR_DEADLOCK" })
        await assert.rejects(Promise.race([ locks.request("cart", () => holder(locks)), judged() ]), { code: "ERR_DEADLOCK" })
    })

test("a function that receives its lock and awaits a helper that awaits the call gets ERR_DEADLOCK", { skip }, async (t) => {
    const locks = await open(t)
    for (const name of [ "cart", [ "cart", "stock" ] ]) {
        const helper = async () => await locks.withLock(name, () => "added")
        await assert.rejects(Promise.race([ locks.withLock("cart", (_lock) => helper()), judged() ]), { code: "ERR_DEADLOCK" })
    }
})

/** Each waits for an event that the detector cannot see, like the reply on an open connection. */
const QUERIES = {
    "a new promise": (server) => new Promise((resolve) => server.once("reply", resolve)),
    "an older promise": (server) => server.replied,
    "an async function": async (server) => { await once(server, "reply") },
    "a thenable": async (server) => ({ then: (resolve) => server.once("reply", resolve) }),
    "a promise of the engine": (server) => import(`data:text/javascript,await globalThis.replied // ${server.id}`)
}
let servers = 0

for (const [ title, holder ] of Object.entries({
    "starts a task, and then a query": async (start, query) => { start(); await query() },
    "starts a query, and then a task": async (start, query) => { const reply = query(); start().catch(() => {}); await reply },
    "returns a query beside a task": async (start, query) => { const reply = query(); start(); return reply },
    "races a task against a query": (start, query) => Promise.race([ query(), start() ]),
    "races them in a subclass of Promise": (start, query) => class extends Promise {
        static [Symbol.species] = Promise
        then (...callbacks) { return Promise.race([ super.then(), query() ]).then(...callbacks) }
    }.resolve(start()),
    "races them in a thenable": async (start, query) => {
        const task = start()
        return { then (resolve) { task.then(resolve); query().then(resolve) } }
    }
}))
    test(`a holder that ${title} lets the task in afterwards`, { skip }, async (t) => {
        const locks = await open(t)
        for (const [ kind, query ] of Object.entries(QUERIES))
            for (const method of [ add, addLater, async () => { await add(locks); return "added" } ]) {
                const server = Object.assign(new EventEmitter(), { id: servers++ })
                globalThis.replied = server.replied = once(server, "reply")
                let task
                const held = locks.withLock("cart", () => holder(() => task = method(locks), () => query(server)))
                await judged()
                server.emit("reply")
                await held
                assert.equal(await task, "added", kind)
            }
    })

test("a holder that has passed its handle on may wait for the lock again", { skip }, async (t) => {
    const locks = await open(t), server = new EventEmitter()
    const task = (async () => {
        const lock = await locks.lock("cart")
        server.once("reply", () => lock.release())
        return await add(locks)
    })()
    await judged()
    server.emit("reply")
    assert.equal(await task, "added")
})

test("a returned call with a signal waits for that signal", { skip }, async (t) => {
    const locks = await open(t)
    for (const name of [ "cart", [ "cart", "stock" ] ]) {
        const controller = new AbortController(), reason = new Error("deadline")
        const held = locks.withLock("cart", async () => locks.withLock(name, { signal: controller.signal }, () => {}))
        await judged()
        controller.abort(reason)
        await assert.rejects(held, reason)
    }
})

test("a task that the holder has only started outlasts the rejection of a later call", { skip }, async (t) => {
    const locks = await open(t)
    let task
    const held = locks.withLock("cart", async () => {
        task = add(locks)
        await add(locks)
    })
    await assert.rejects(Promise.race([ held, judged() ]), { code: "ERR_DEADLOCK" })
    assert.equal(await task, "added")
})

test("a function that receives its lock may leave the release to a listener", { skip }, async (t) => {
    const locks = await open(t), mutex = new Mutex("spm:cart", { detectDeadlocks: true })
    t.after(() => mutex.close())
    await mutex.open()
    for (const run of [
        (fn) => locks.withLock("cart", fn),
        (fn) => locks.withLock([ "cart", "order" ], fn),
        (fn) => locks.withLock("cart", { rejectOnLoss: true }, fn),
        (fn) => locks.request("cart", fn),
        (fn) => mutex.withLock(fn)
    ]) {
        const server = new EventEmitter()
        const held = run(async (lock) => {
            server.once("reply", () => lock.release())
            return run(() => "added")
        })
        assert.equal(await Promise.race([ held, judged() ]), "still waiting")
        server.emit("reply")
        assert.equal(await held, "added")
    }
})

test("a subclass's lock() may leave the release to a listener", { skip }, async (t) => {
    for (const [ Base, url, ...name ] of [ [ LockManager, "spm:", "cart" ], [ Mutex, "spm:cart" ] ]) {
        const handles = []
        class Tracked extends Base {
            lock (...args) {
                const granted = super.lock(...args)
                granted.then((lock) => handles.push(lock), () => {})
                return granted
            }
        }
        const locks = new Tracked(url, { detectDeadlocks: true })
        t.after(() => locks.close())
        await locks.open()
        const held = locks.withLock(...name, async () => locks.withLock(...name, () => "added"))
        assert.equal(await Promise.race([ held, judged() ]), "still waiting")
        await handles[0].release()
        assert.equal(await held, "added")
    }
})

test("a returned call waits for the end of the holder's maxHold", { skip }, async (t) => {
    for (const name of [ "cart", [ "cart", "order" ] ]) {
        const locks = await open(t)
        assert.equal(await Promise.race([ locks.withLock(name, { maxHold: 3_600_000 }, () => add(locks)), judged() ]), "still waiting")
        await locks.close()
    }
})

test("a returned call waits while the loss of an inner lock can end the holder", { skip }, async (t) => {
    for (const inner of [
        (locks, fn) => locks.withLock("step", { rejectOnLoss: true }, fn),
        (locks, fn) => locks.withLock([ "step", "user" ], { rejectOnLoss: true }, fn),
        (locks, fn) => locks.request("step", fn)
    ]) {
        const locks = await open(t)
        let nested
        const held = locks.withLock("cart", () => inner(locks, () => nested = add(locks)))
        assert.equal(await Promise.race([ held, judged() ]), "still waiting")
        await Promise.all([ assert.rejects(held), locks.withLock("step", { steal: true }, () => {}) ])
        assert.equal(await nested, "added")
    }
})

test("a step of one holder does not judge the other holders again", { skip }, async (t) => {
    const locks = await open(t), { getOwnPropertyDescriptor } = Object
    let stacksRead = 0
    t.after(() => { Object.getOwnPropertyDescriptor = getOwnPropertyDescriptor })
    // The detector asks for this property before it reads a stack.
    Object.getOwnPropertyDescriptor = (object, key) => {
        stacksRead += key === "prepareStackTrace"
        return getOwnPropertyDescriptor(object, key)
    }
    async function stacksPerHolder (count) {
        const replies = [], tasks = [], query = () => new Promise((resolve) => replies.push(resolve))
        stacksRead = 0
        const holders = Array.from({ length: count }, (_, index) => locks.withLock(`cart:${index}`, async () => {
            tasks.push(add(locks, `cart:${index}`))
            await query()
            await query()
        }))
        for (await turn(); replies.length > 0; await turn())
            replies.shift()()
        await Promise.all([ ...holders, ...tasks ])
        return stacksRead / count
    }
    const few = await stacksPerHolder(5), many = await stacksPerHolder(100)
    assert.ok(few > 0 && many <= 2 * few, `${few} stacks for each of 5 holders, and ${many} for each of 100`)
})

test("the error names both places under a formatter that reads the message", { skip }, async (t) => {
    const locks = await open(t), { prepareStackTrace } = Error
    t.after(() => { Error.prepareStackTrace = prepareStackTrace })
    Error.prepareStackTrace = (error, frames) => [ error.message.trim(), ...frames ].join("\n    at ")
    await assert.rejects(locks.withLock("cart", () => add(locks)), /returned-calls\.test\.mjs.*again at .*returned-calls\.test\.mjs/)
})

test("a long hold stops capturing stack traces", { skip }, async (t) => {
    const locks = await open(t)
    await locks.withLock("cart", async () => {
        for (let count = 0; count < 1000; count++)
            await count
        const { mock } = t.mock.method(Error, "captureStackTrace")
        await turn()
        assert.equal(mock.callCount(), 0)
    })
})
