// The stack of a loss or a timeout shows the function of the application that awaits the call.
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { freshId, managerOf, rejection } from "../support/world.mjs"
import { aborted } from "../support/manager/world.mjs"
import { startProxy } from "../support/proxy.mjs"
import { redis } from "../support/servers.mjs"

const PATIENT = { ttl: 900, connect_timeout: 120 }, PERIOD = { at: new Date(1000) }
const server = await redis(after)
const local = { url: (id) => `spm:${id}` }, remote = { url: (id) => server.url(id, PATIENT) }

async function assertShowsCaller (code, call) {
    const { stackTraceLimit } = Error
    async function application () {
        await call()
    }
    const error = await rejection(application())
    assert.equal(error.code, code)
    assert.match(error.stack, /at (async )?application /)
    assert.equal(Error.stackTraceLimit, stackTraceLimit)
}

const CALLS = {
    "withLock()": (locks, name, fn) => locks.withLock(name, fn),
    "withLock() with rejectOnLoss": (locks, name, fn) => locks.withLock(name, { rejectOnLoss: true }, fn),
    "withLock() of several names": (locks, name, fn) => locks.withLock([ name, freshId() ], fn),
    "throwIfAborted()": (locks, name, fn) => locks.withLock(name, (lock) => fn(lock).then(() => lock.signal.throwIfAborted())),
    "once()": (locks, name, fn) => locks.once(name, PERIOD, fn),
    "once() with retry": (locks, name, fn) => locks.once(name, { ...PERIOD, retry: true }, fn),
    async "release()" (locks, name, fn) {
        const lock = await locks.lock(name)
        await fn(lock)
        await lock.release()
    },
    async "extend()" (locks, name, fn) {
        const lock = await locks.lock(name)
        await fn(lock)
        await lock.extend(600_000)
    }
}

for (const [ title, call ] of Object.entries(CALLS)) {
    test(`the stack of a stolen lock shows the caller of ${title}`, async (t) => {
        for (const world of [ local, remote ]) {
            const locks = managerOf(t, world), thief = managerOf(t, world), name = freshId()
            let theft
            await assertShowsCaller("ERR_LOCK_LOST", () => call(locks, name, async (lock) => {
                await (theft = thief.lock(name, { steal: true }))
                await aborted(lock.signal)
            }))
            await theft
        }
    })

    test(`the stack of a loss that only the server knows shows the caller of ${title}`, async (t) => {
        const locks = managerOf(t, remote), name = freshId()
        await assertShowsCaller("ERR_LOCK_LOST", () => call(locks, name, () => server.admin.command("DEL", `${name}/lock.IPC-Mutex-rpm`)))
    })
}

test("the stack of a stolen lock shows the caller of request()", async (t) => {
    const locks = managerOf(t, local), name = freshId()
    await assertShowsCaller(DOMException.ABORT_ERR, () => locks.request(name, () => locks.request(name, { steal: true }, () => {})))
})

for (const fault of [ "freeze", "refuse" ])
    test(`the stack of a timeout of once() shows its caller when connections ${fault}`, async (t) => {
        const proxy = await startProxy(server, t), locks = managerOf(t, { url: (id) => server.url(id, PATIENT, proxy.port) })
        await proxy[fault]()
        await assertShowsCaller("ERR_TIMEOUT", () => locks.once(freshId(), { ...PERIOD, timeout: 50 }, assert.fail))
        await proxy.pass()
        await locks.close()
    })

test("a call that succeeds captures no stack", async (t) => {
    const locks = managerOf(t, local), capture = t.mock.method(Error, "captureStackTrace")
    for (const call of Object.values(CALLS))
        await call(locks, freshId(), async () => {})
    assert.equal(capture.mock.callCount(), 0)
})
