// The parameter `idle_timeout`, on the stores that close idle connections to a database.
import { test } from "node:test"
import assert from "node:assert/strict"
import { LockManager } from "../../index.mjs"
import { atEnd } from "../support/ending.mjs"
import { startProxy } from "../support/proxy.mjs"
import { waitFor } from "../support/waiting.mjs"

/** Stands for one process, behind a relay of its own. `open(port)` makes its manager. */
export async function relayed (t, server, open) {
    const proxy = await startProxy(server), locks = open(proxy.port)
    atEnd(t, () => proxy.pass().then(() => locks.close()).finally(() => proxy.close()))
    await locks.open()
    return { proxy, locks }
}

export const closed = (proxy) => waitFor(() => proxy.connections() === 0, { timeout: 120_000, what: "the connections to close" })

const causeOfTimeout = (locks, name) => locks.lock(name, { timeout: 100 }).then(() => assert.fail("granted"), ({ code, cause }) => {
    assert.equal(code, "ERR_TIMEOUT")
    return cause?.message ?? ""
})

/**
 * @param {{ port: number }} server
 * @param {(parameters: object, port: number) => string} url of a manager
 */
export function testIdleTimeout (server, url) {
    let count = 0
    const member = (t, parameters) => relayed(t, server, (port) => new LockManager(url({ ttl: 900, connect_timeout: 120, ...parameters }, port)))
    const fresh = () => `idle-${process.pid}-${++count}-${Math.random()}`

    test("idle_timeout=0 keeps the connections beyond the default, so the next lock needs no login", async (t) => {
        const [ keeping, closing ] = [ await member(t, { idle_timeout: 0 }), await member(t, { idle_timeout: 16 }) ]
        for (const { locks } of [ keeping, closing ])
            await locks.withLock(fresh(), () => {})
        await closed(closing.proxy)
        assert.equal(keeping.proxy.connections(), keeping.proxy.accepted)
        const before = keeping.proxy.accepted
        await keeping.locks.withLock(fresh(), () => {})
        assert.equal(keeping.proxy.accepted, before)
    })

    test("the cause of a timeout names a new login and idle_timeout, but only if there was one", async (t) => {
        const { locks, proxy } = await member(t, { idle_timeout: 1 }), name = fresh()
        await locks.withLock(name, () => {})
        await closed(proxy)
        proxy.freeze()
        // On a busy machine, a call can time out before it has reached its store.
        assert.match(await waitFor(() => causeOfTimeout(locks, fresh()), { what: "a cause" }), /log in again.*idle_timeout=0/)
        await proxy.pass()
        await locks.lock(fresh())
        await (await member(t)).locks.lock(name)
        await waitFor(async () => await causeOfTimeout(locks, name) === "", { what: "a timeout behind the holder, without a cause" })
    })

    test("idle_timeout must be a number of seconds", () => {
        for (const value of [ "-1", "10s", "never", "1e3", "99999999999" ])
            assert.throws(() => new LockManager(url({ idle_timeout: value }, server.port)),
                { code: "ERR_INVALID_URL", message: /parameter idle_timeout.*a number of seconds from 0 to/ })
    })
}
