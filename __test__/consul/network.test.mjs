// What a cut, silent or lying network does to locks on Consul, whose shortest time to live is 10 seconds. A little longer
// than that, because a machine that stands still for half of it loses holds rightly.
import assert from "node:assert/strict"
import { test } from "node:test"
import { setTimeout as sleep } from "node:timers/promises"
import { LockManager } from "../../index.mjs"
import { testGoodbye, testNetwork } from "../servers/network.mjs"
import { opened } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { consul } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { startFront } from "./front.mjs"

watchLeaks()

testNetwork(consul, { ttl: 12 })
testGoodbye(consul, 600)

test("a hold outlasts connections that go silent, also while a call waits on one of them", async (t) => {
    const server = await consul(t)
    const proxy = await startProxy(server, t)
    const open = (id) => opened(t, server.url(id, { ttl: 10, connect_timeout: 60 }, proxy.port))
    const [ mutex, other ] = [ await open("foo"), await opened(t, server.url("foo")) ]
    const more = await Promise.all([ ..."abcdefgh" ].map(open))
    const lock = await mutex.lock()
    // Several connections are idle afterwards.
    await Promise.all(more.map((each) => each.withLock(() => each.query())))
    proxy.forget()
    const hanging = more[0].withLock(() => {})
    await sleep(11_000) // the time itself is what is tested
    assert.equal(lock.signal.aborted, false)
    assert.equal(await other.tryLock(), null)
    proxy.reset()
    await hanging
})

test("more holds than one message proves outlast new connections that hang", async (t) => {
    const server = await consul(t)
    const proxy = await startProxy(server, t)
    const ttl = 20
    const manager = new LockManager(server.url("", { ttl, connect_timeout: 30 }, proxy.port))
    t.after(() => manager.close())
    const locks = []
    // One after another, so that there are no spare connections.
    while (locks.length < 200)
        locks.push(await manager.lock(`job${locks.length}`))
    proxy.swallowNew()
    const end = performance.now() + 1500 * ttl
    const lost = () => locks.filter(({ signal }) => signal.aborted).length
    await waitFor(() => lost() > 0 || performance.now() > end, { timeout: 3000 * ttl })
    assert.equal(lost(), 0)
    await proxy.pass()
    await manager.close()
})

test("a hold outlasts refused connections while calls want the last one too", async (t) => {
    const server = await consul(t)
    const proxy = await startProxy(server, t)
    const ttl = 20
    const manager = new LockManager(server.url("", { ttl, connect_timeout: 30 }, proxy.port))
    t.after(() => manager.close())
    const lock = await manager.lock("job")
    await proxy.refuse()
    proxy.delay(125)
    const end = performance.now() + 1500 * ttl
    let isOver = false
    const callers = Array.from({ length: 16 }, async (_, caller) => {
        for (let round = 0; !isOver; round++)
            await manager.withLock(`call${caller}-${round}`, () => {}).catch(({ code }) => assert.match(code, /ERR_LOCK_LOST|ERR_CONNECT/))
    })
    await waitFor(() => lock.signal.aborted || performance.now() > end, { timeout: 3000 * ttl })
    const { aborted } = lock.signal
    isOver = true
    await proxy.pass()
    await Promise.all(callers)
    assert.equal(aborted, false)
    await manager.close()
})

test("a call that is cancelled does not close the last connection", async (t) => {
    const server = await consul(t)
    const proxy = await startProxy(server, t)
    const mutex = await opened(t, server.url("foo", { ttl: 120, connect_timeout: 5 }, proxy.port))
    await proxy.refuse()
    proxy.delay(100)
    for (let call = 0; call < 3; call++)
        await assert.rejects(mutex.lock({ timeout: 50 }), { code: "ERR_TIMEOUT" })
    await mutex.withLock({ timeout: 30_000 }, () => {})
    await proxy.pass()
    await mutex.close()
})

for (const [ status, body ] of [ [ 500, "" ], [ 404, "404 page not found" ], [ 302, "" ], [ 200, "<html></html>" ] ])
    test(`behind a balancer, a process leaves an agent that answers ${status} ${body}`.trim(), async (t) => {
        const server = await consul(t)
        const balancer = await startProxy(server, t)
        const agent = await startProxy(server, t)
        balancer.turnTo(agent.port)
        const mutex = await opened(t, server.url("foo", { ttl: 60, connect_timeout: 30 }, balancer.port))
        agent.lie(() => Buffer.from(`HTTP/1.1 ${status} Other\r\ncontent-length: ${body.length}\r\n\r\n${body}`))
        balancer.turnTo(server.port, { keep: true })
        await mutex.withLock({ timeout: 60_000 }, () => {})
        await mutex.close()
    })

test("behind a balancer, a process leaves an agent that fails only after each call was given up", async (t) => {
    const server = await consul(t)
    let abort, call, failed = 0
    const agent = await startFront(t, server, () => {}, async (_, url) => {
        if (!url.includes("/foo"))
            return
        failed++
        abort.abort()
        await call
        return { status: 500 }
    })
    const balancer = await startProxy(agent, t)
    const manager = new LockManager(server.url("", { ttl: 600, connect_timeout: 30, readwait: 600 }, balancer.port))
    await manager.open()
    balancer.turnTo(server.port, { keep: true })
    for (let round = 0; round < 20; round++) {
        abort = new AbortController()
        await (call = manager.withLock(`foo${round}`, { signal: abort.signal }, () => {}).catch(() => {}))
    }
    await manager.close()
    assert.ok(failed > 0 && failed < 5, `${failed} calls failed`)
})
