// Locks on etcd that are taken from whoever has them.
import assert from "node:assert/strict"
import { test } from "node:test"
import { over, split } from "../servers/network.mjs"
import { testCutReleases, testCutThefts, testSteal } from "../servers/steal.mjs"
import { opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { etcd } from "../support/servers.mjs"

watchLeaks()

testSteal(etcd, { left: { timeout: 60_000 } })
testCutThefts(etcd)
testCutReleases(etcd)

test("thefts leave no key behind while their process lives", async (t) => {
    const server = await etcd(t, { params: { ttl: 60, connect_timeout: 60 } })
    const mutex = await opened(t, server.url("foo"))
    const robbed = await mutex.lock({ steal: true })
    await (await mutex.lock({ steal: true })).release()
    assert.equal(robbed.signal.aborted, true)
    assert.deepEqual(await server.admin.keys(), [])
})

test("a release ends although each first waiter gives up before the lock can be handed to it", async (t) => {
    const all = await split(t, etcd, { ttl: 60, connect_timeout: 60 })
    const { proxy, far, near } = all
    const lock = await far.lock({ steal: true })
    let isOver = false
    const impatient = async () => {
        while (!isOver)
            await near.withLock({ timeout: 100 }, () => {}).catch(({ code }) => assert.equal(code, "ERR_TIMEOUT"))
    }
    const waiters = impatient()
    await pending(near, 1)
    proxy.delay(100)
    await lock.release().finally(() => { isOver = true })
    await waiters
    await proxy.pass()
    await over(all)
})

for (const others of [ 0, 10 ])
    test(`a release that is repeated until etcd is back without its data, and has seen ${others} other holds, says that the hold was lost`, async (t) => {
        const { server, proxy, far } = await split(t, etcd, { ttl: 600, connect_timeout: 60 })
        await far.withLock(() => {})
        const lock = await far.lock()
        proxy.blackhole()
        const failed = assert.rejects(lock.release(), { code: "ERR_LOCK_LOST" })
        await server.restart({ wipe: true })
        const other = await opened(t, server.url("other", { ttl: 601 }))
        for (let hold = 0; hold < others; hold++)
            await other.withLock(() => {})
        await proxy.pass()
        await failed
    })
