// `maxHold` and `extend()` as Redis stores them.
import assert from "node:assert/strict"
import { connect } from "node:net"
import { after, test } from "node:test"
import { setTimeout as sleep } from "node:timers/promises"
import { freshId, main, managerOf } from "../support/world.mjs"
import { startChild } from "../support/children.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { redis } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"

watchLeaks()
const MINUTE = 60_000, PATIENT = { ttl: 900, connect_timeout: 120 }, maxHold = 4 * MINUTE
const server = await redis(after)
const world = { url: (id, params) => server.url(id, { ...PATIENT, ...params }) }
const expiry = async (id) => Number(await server.admin.command("PTTL", `${id}/lock.IPC-Mutex-rpm`))

/** A slow machine may take a minute between the call and this look. */
async function assertExpiresIn (id, length) {
    const left = await expiry(id)
    assert.ok(left <= length && left > length - MINUTE, `${left} ms are left of ${length}`)
}

const KINDS = {
    "a lock": (locks, name, options) => locks.lock(name, options),
    "a try": (locks, name, options) => locks.tryLock(name, options),
    "a theft": (locks, name, options) => locks.lock(name, { ...options, steal: true }),
    "a shared lock": (locks, name, options) => locks.lock(name, { ...options, shared: true }),
    "several names": (locks, name, options) => locks.lock([ name, freshId() ], options),
    "permits": (locks, name, options) => locks.semaphore(name, { permits: 2 }).lock(options)
}

for (const [ kind, take ] of Object.entries(KINDS))
    test(`the key of ${kind} expires with maxHold, and follows extend() both ways`, async (t) => {
        const locks = managerOf(t, world)
        // The first call opens the express lane.
        for (const name of [ freshId(), freshId() ]) {
            const lock = await take(locks, name, { maxHold }), id = kind === "permits" ? `%permits%${name}` : name
            await assertExpiresIn(id, maxHold)
            for (const length of [ 8 * MINUTE, 2 * MINUTE, Infinity, 6 * MINUTE, 60 * MINUTE ]) {
                await lock.extend(length)
                await assertExpiresIn(id, Math.min(length, 1000 * PATIENT.ttl))
            }
            await lock.release()
        }
    })

test("a lock that is handed to a waiter expires with that waiter's maxHold", async (t) => {
    const locks = managerOf(t, world), name = freshId(), blocker = await managerOf(t, world, undefined, { ttl: 901 }).lock(name)
    const waiter = locks.lock(name, { maxHold })
    await waitFor(async () => (await locks.query()).pending.length === 1)
    await blocker.release()
    await waiter
    await assertExpiresIn(name, maxHold)
})

test("a limited reader does not shorten the hold of another", async (t) => {
    const locks = managerOf(t, world), name = freshId(), lasting = await locks.lock(name, { shared: true })
    await (await locks.lock(name, { shared: true, maxHold })).extend(2 * MINUTE)
    await assertExpiresIn(name, 1000 * PATIENT.ttl)
    await lasting.release()
    await assertExpiresIn(name, 2 * MINUTE)
})

test("a waiter outlasts its own maxHold, and gets the lock of a killed holder long before the ttl", async (t) => {
    const name = freshId(), program = `
        import { createRequire } from "node:module"
        const [ main, url, name ] = process.argv.slice(2), { LockManager } = createRequire(main)(main)
        const lock = await new LockManager(url).lock(name)
        process.send("held")
        process.on("message", () => lock.extend(3000).catch(() => {}).then(() => process.send("extended")))`
    const holder = await startChild(t, new URL(`data:text/javascript,${encodeURIComponent(program)}`), [ main, world.url(""), name ])
    await holder.message("held")
    const locks = managerOf(t, world), waiter = locks.lock(name, { maxHold: 1000 }).catch((error) => assert.match(error.message, /maxHold/))
    await waitFor(async () => (await locks.query()).pending.length === 1)
    await holder.send("extend")
    await holder.message("extended")
    await holder.kill("SIGKILL")
    await waiter
})

/** Waits for `name` in place of a process, without ever asking again. Gives what is published for it: the times after which it is to ask. */
async function silentWaiter (t, id) {
    const key = (part) => `{${id}/lock.IPC-Mutex-rpm}:${part}`, channel = `IPC-Mutex-rpm:${id}`, socket = connect(server.port, server.host)
    t.after(() => socket.destroy())
    let heard = ""
    socket.on("data", (bytes) => { heard += bytes }).write(`SUBSCRIBE ${channel}\r\n`)
    await waitFor(() => heard.includes("subscribe"))
    await server.admin.command("HSET", key("info"), "silent", `x 1 900000 ${channel} 1 {}`)
    await server.admin.command("ZADD", key("beats"), Date.now() + 1000 * PATIENT.ttl, "silent")
    await server.admin.command("ZADD", key("queue"), 1000, "silent")
    return async () => {
        await server.admin.command("PUBLISH", channel, "end")
        await waitFor(() => heard.endsWith("end\r\n"))
        return [ ...heard.matchAll(/silent after (\d+)/g) ].map(([ , after ]) => Number(after))
    }
}

/** Each lets a hold with `options` begin or remain, after `queue()` has put the waiter behind a hold without a limit. */
const SUCCESSIONS = {
    async "a waiter is granted the lock" ({ first, second, name, options, queue }) {
        const lock = await first.lock(name), next = second.lock(name, options)
        await queue(1)
        await lock.release()
        await next
    },
    async "a waiter is granted a permit" ({ first, second, name, options, queue }) {
        const lock = await first.semaphore(name, { permits: 1 }).lock(), next = second.semaphore(name, { permits: 1 }).lock(options)
        await queue(1, `%permits%${name}`)
        await lock.release()
        await next
    },
    async "a thief takes the lock" ({ first, second, name, options, queue }) {
        await first.lock(name)
        await queue(0)
        await second.lock(name, { ...options, steal: true })
    },
    async "the longest reader leaves" ({ first, second, name, options, queue }) {
        const lock = await first.lock(name, { shared: true })
        await second.lock(name, { ...options, shared: true })
        await queue(0)
        await lock.release()
    },
    async "the waiter before it gives up" ({ first, second, name, options, queue }) {
        await first.lock(name, options)
        const closed = assert.rejects(second.lock(name), { code: "ERR_CLOSED" })
        await queue(1)
        await second.close()
        await closed
    }
}

for (const [ succession, play ] of Object.entries(SUCCESSIONS))
    test(`when ${succession}, the next waiter is told of a maxHold, and of no other expiry`, async (t) => {
        for (const options of [ { maxHold }, {} ]) {
            const [ first, second ] = [ managerOf(t, world), managerOf(t, world, undefined, { ttl: 901 }) ], name = freshId()
            let told
            const queue = async (before, id = name) => {
                await waitFor(async () => await server.admin.command("ZCARD", `{${id}/lock.IPC-Mutex-rpm}:queue`) === before)
                told = await silentWaiter(t, id)
            }
            await play({ first, second, name, options, queue })
            const times = await told()
            assert.deepEqual(times.map((after) => after <= maxHold && after > maxHold - MINUTE), options.maxHold ? [ true ] : [], String(times))
        }
    })

test("an extension that does not reach the server rejects, and the hold ends as it was granted", async (t) => {
    const proxy = await startProxy(server, t), name = freshId()
    const locks = managerOf(t, { url: (id) => server.url(id, PATIENT, proxy.port) })
    const lock = await waitFor(() => locks.lock(name, { maxHold: 2000 }).catch(() => undefined))
    proxy.freeze()
    await assert.rejects(lock.extend(MINUTE), { code: "ERR_LOCK_LOST", message: /maxHold/ })
    await proxy.pass()
    await locks.close()
})

/** A manager behind a delaying relay. No regular renewal of a limit of some minutes is due before a stalled `extend()` rejects. */
async function distant (t) {
    const proxy = await startProxy(server, t)
    proxy.delay(5)
    return { proxy, locks: managerOf(t, { url: (id) => server.url(id, { ...PATIENT, connect_timeout: 25 }, proxy.port) }) }
}

test("extensions end although the answers to older renewals arrive meanwhile", async (t) => {
    const { locks } = await distant(t)
    await Promise.all(Array.from({ length: 8 }, () => locks.withLock(freshId(), { maxHold }, async (lock) => {
        for (let round = 0; round < 5; round++) {
            const calls = []
            for (let call = 1; call <= 8; call++) {
                calls.push(lock.extend(maxHold + 1000 * (8 * round + call)))
                await sleep(1)
            }
            await Promise.all(calls)
        }
    })))
    await locks.close()
})

for (const [ kind, lengthOf ] of Object.entries({ "keep a lower": () => maxHold, "keep lowering the": (call) => maxHold - 50 * call }))
    test(`an extension ends while later calls ${kind} limit`, async (t) => {
        const { proxy, locks } = await distant(t), lock = await locks.lock(freshId(), { maxHold }), later = []
        proxy.delay(25)
        const first = lock.extend(2 * maxHold), extend = () => later.push(lock.extend(lengthOf(later.length)).catch((error) => error))
        extend()
        const timer = setInterval(extend, 10)
        const trips = await proxy.roundTrips(() => first).finally(() => clearInterval(timer))
        assert.ifError((await Promise.all(later)).find(Boolean))
        assert.ok(trips <= 20, `${trips} round trips`)
        await locks.close()
    })

test("an extension that crosses a shortening takes effect", async (t) => {
    const { proxy, locks } = await distant(t), name = freshId(), lock = await locks.lock(name)
    let raised
    proxy.screen(() => { raised ??= lock.extend(2 * maxHold) })
    await lock.extend(maxHold)
    await raised
    await assertExpiresIn(name, 2 * maxHold)
    await locks.close()
})
