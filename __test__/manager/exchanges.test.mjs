// How often a manager asks its server.
import { test } from "node:test"
import assert from "node:assert/strict"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { consul, etcd, postgres, redis } from "../support/servers.mjs"
import { fastest } from "../servers/fastest.mjs"
import { LockManager } from "./world.mjs"

watchLeaks({ grace: 120_000 })

/** Milliseconds that each message takes. */
const DELAY = 100

for (const [ name, start ] of Object.entries({ redis, postgres, etcd, consul }))
    test(`${name}: several names that are free take as long as one, or as two if they are tried`, async (t) => {
        const server = await start(t)
        const proxy = await startProxy(server, t)
        const locks = new LockManager(server.url("", { connect_timeout: 30 }, proxy.port))
        t.after(() => locks.close())
        const names = Array.from({ length: 8 }, (_, number) => `name-${number}`)
        const took = async (what, call = "lock") => {
            const begun = performance.now()
            const lock = await locks[call](what)
            const time = performance.now() - begun
            await lock.release()
            return time
        }
        // From here on there are sessions, scripts and connections.
        await took(names)
        proxy.delay(DELAY)
        const one = await fastest(0, () => took(names[0]))
        const all = await fastest(2 * one, () => took(names))
        assert.ok(all < 4 * one, `${all} ms for ${names.length} names, ${one} ms for one`)
        const tried = await fastest(3 * one, () => took(names, "tryLock"))
        assert.ok(tried < 6 * one, `${tried} ms to try ${names.length} names, ${one} ms for one`)
    })

test("redis: what a lock costs does not grow with the number of others that the process holds", async (t) => {
    const server = await redis(t)
    /** Milliseconds for so many locks at once, by the runtime: a new manager has no express lane yet. */
    const took = async (count) => {
        const locks = new LockManager(server.url("", { connect_timeout: 30, ttl: 120 }))
        await locks.open()
        const begun = performance.now()
        await Promise.all(Array.from({ length: count }, (_, number) => locks.lock(`${number}`)))
        const time = performance.now() - begun
        await locks.close()
        return time
    }
    const some = await fastest(0, () => took(500))
    const many = await fastest(12 * some, () => took(3000))
    assert.ok(many < 12 * some, `${many} ms for 3000, ${some} ms for 500`)
})
