// Holds on Consul: what keeps them, what ends them, and who is told. Consul's shortest time to live is 10 seconds, so
// these tests run side by side, each with a lock of its own.
import assert from "node:assert/strict"
import { test } from "node:test"
import { holds, testRestart, testSameKeys } from "../servers/holds.mjs"
import { contender, ended, freed, holder, opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { legacy } from "../support/legacy.mjs"
import { consul, noLeftovers } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"

/** A little longer than that, because a machine that stands still for half of it loses holds rightly. */
const TTL = 12_000

watchLeaks()

test("holds on Consul", { concurrency: true }, async (t) => {
    const server = await consul(t, { params: { ttl: TTL / 1000, connect_timeout: 30 } })
    await Promise.all([
        ...Object.entries(holds(TTL / 1000)).map(([ name, body ], index) => t.test(name, (t) => body(t, server.url(`common-${index}`)))),
        t.test("a killed reader is cleaned up, and the others go on reading until they leave", async (t) => {
            const url = server.url("reader")
            const child = await holder(t, url, { shared: true }) // it came first, and made the readers' session
            const mutex = await opened(t, url)
            const reader = await mutex.lock({ shared: true })
            const waiting = mutex.lock()
            await pending(mutex, 1)
            await child.kill("SIGKILL")
            await waitFor(async () => (await mutex.query()).held.length === 1, { timeout: TTL * 4, backOff: true, what: "one reader is gone" })
            assert.equal(reader.signal.aborted, false)
            assert.equal(await (await opened(t, url)).tryAcquire(), false)
            await reader.release()
            await (await waiting).release()
            await mutex.close()
        }),
        ...[ "leaves", "is killed" ].map((end) => t.test(`a reader keeps its hold when one with a shorter lease, who came first, ${end}`, async (t) => {
            const id = `mixed-${end.replace(" ", "-")}`
            const short = await holder(t, server.url(id, { ttl: 10 }), { shared: true })
            const mutex = await opened(t, server.url(id, { ttl: 120 }))
            const lock = await mutex.lock({ shared: true })
            if (end === "leaves") {
                await freed(short)
                await ended(short)
            }
            else
                await short.kill("SIGKILL")
            // Consul ends a session at twice its time to live, at the latest.
            await waitFor(async () => (await server.admin.sessions()).every(({ TTL }) => TTL !== "10000ms") || lock.signal.aborted, { timeout: 90_000 })
            assert.equal(lock.signal.aborted, false)
            const old = legacy(server)
            assert.equal(await old.tryAcquire(id), false, "a reader is in")
            const last = await holder(t, server.url(id, { ttl: 30 }), { shared: true })
            await lock.release()
            assert.equal(await old.tryAcquire(id), false, "another reader is in")
            await old.close()
            await freed(last)
            await ended(last)
        })),
        t.test("a holder and the waiters behind it that die together cost one lease, not one after another", async (t) => {
            const url = server.url("together", { ttl: 30 })
            // Nobody waits for this one: Consul ends its session by itself, after two leases.
            const control = await holder(t, server.url("control", { ttl: 30 }))
            const mutex = await opened(t, url)
            const dead = [ await holder(t, url) ]
            for (let count = 1; count <= 4; count++) {
                dead.push(await contender(t, url))
                await dead[count].send({ do: "lock" })
                await pending(mutex, count)
            }
            const waiting = mutex.lock()
            await pending(mutex, 5)
            await Promise.all([ control, ...dead ].map((child) => child.kill("SIGKILL")))
            await (await waiting).release()
            const { session } = (await server.admin.keys()).find(({ key }) => key === "IPC-Mutex-RPM/control/leader")
            assert.ok(session, "before Consul has noticed")
            const next = await opened(t, server.url("control"))
            await (await next.lock()).release()
        }),
        t.test("a holder whose session is destroyed is told at once, and its process goes on with a new one", async (t) => {
            // Mutexes with the same options share their sessions, and the tests beside this one must keep theirs. The next
            // renewal would come after 20 s.
            const mutex = await opened(t, server.url("destroyed", { ttl: 40, lockdelay: 0.5 }))
            const lock = await mutex.lock()
            const { session } = (await server.admin.keys()).find(({ key }) => key === "IPC-Mutex-RPM/destroyed/leader")
            await server.admin.destroy(session)
            await waitFor(() => lock.signal.aborted, { timeout: 15_000, what: "the loss to be told" })
            assert.equal(lock.signal.reason.code, "ERR_LOCK_LOST")
            await assert.rejects(lock.release(), { code: "ERR_LOCK_LOST" })
            const next = await mutex.lock()
            assert.ok(next.token > lock.token)
            await next.release()
        }),
        t.test("a holder whose leader key is deleted is told, and the next one follows", async (t) => {
            const mutex = await opened(t, server.url("deleted"))
            const lock = await mutex.lock()
            await server.admin.remove("IPC-Mutex-RPM/deleted/leader")
            await waitFor(() => lock.signal.aborted, { timeout: 2 * TTL, what: "the loss to be told" })
            assert.equal(lock.signal.reason.code, "ERR_LOCK_LOST")
            const next = await mutex.lock()
            await assert.rejects(lock.release(), { code: "ERR_LOCK_LOST" })
            assert.ok(next.token > lock.token)
            await next.release()
        })
    ])
    await noLeftovers(server, { timeout: 100_000 }) // what the killed ones left runs out by itself
})

testRestart((t) => consul(t, { params: { ttl: 60, connect_timeout: 30 } })) // no matter how long Consul takes to be back

testSameKeys(consul)

test("nobody gets the key of a reader whose sessions have ended, as they may lock it still", async (t) => {
    const server = await consul(t, { params: { ttl: 600, connect_timeout: 30, lockdelay: 0 } })
    const mutex = await opened(t, server.url("foo"))
    const [ own ] = await server.admin.keys()
    const key = async () => (await server.admin.keys()).find(({ key }) => key.includes("/readers/"))?.key
    const lock = await mutex.lock({ shared: true })
    const first = await key()
    await server.admin.destroy(JSON.parse(own.value).leads)
    await waitFor(async () => lock.signal.aborted && await key() === undefined, { what: "the loss" })
    await lock.release().catch(({ code }) => assert.equal(code, "ERR_LOCK_LOST"))
    assert.notEqual(await mutex.withLock({ shared: true }, key), first)
})
