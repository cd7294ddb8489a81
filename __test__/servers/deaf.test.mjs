// A process whose requests arrive, and that gets no answers.
import assert from "node:assert/strict"
import { test } from "node:test"
import { LockManager } from "../../index.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { servers } from "../support/servers.mjs"

watchLeaks()

test("a holder that hears nothing does not keep its lock by asking for another", { concurrency: true }, async (t) => {
    await Promise.all([ "consul", "etcd", "pgsql", "redis" ].map((name) => t.test(name, async (t) => {
        const server = await servers[name](t)
        const proxy = await startProxy(server, t)
        const deaf = new LockManager(server.url("", { ttl: 12 }, proxy.port)), other = new LockManager(server.url("", { ttl: 60, connect_timeout: 60 }))
        t.after(() => Promise.all([ deaf.close(), other.close() ]))
        const lock = await deaf.lock("foo")
        proxy.dropReplies()
        const asking = Promise.allSettled([ deaf.lock("bar") ])
        await other.withLock("foo", { timeout: 70_000 }, () => assert.ok(lock.signal.aborted))
        await proxy.pass()
        await deaf.close()
        await asking
    })))
})
