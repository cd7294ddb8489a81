// Where the express lane goes: through TLS, to each primary of a cluster, and never to a node that the runtime has not accepted.
import assert from "node:assert/strict"
import { test } from "node:test"
import { opened, pending } from "../support/contenders.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { noLeftovers, redis, redisCluster, redisSentinel, tlsFiles } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { lines, warm, ways } from "./lane.mjs"
import { PATIENT, timesOutInGrace } from "./topology.mjs"

watchLeaks()

const holdsOn = (node, id) => node.admin.command("EXISTS", `${id}/lock.IPC-Mutex-rpm`)

/** Takes the lock again and again, until the lane has carried the request. */
const lockByLane = (mutex) => waitFor(async () => {
    ways.length = 0
    const lock = await mutex.lock()
    return ways[0] === "lane" ? lock : lock.release()
}, { what: "a hold by the lane", timeout: 60_000 })

/** Opens a mutex at `first`, whose address then leads new connections to `second`. Resolves when the lane has been there and given up. */
async function refusesOtherNode (t, first, second, params) {
    const proxy = await startProxy(first, t)
    const mutex = await opened(t, first.url("foo", { ...PATIENT, ...params }, proxy.port))
    // A steal opens no lane.
    await mutex.withLock({ steal: true }, () => {})
    await waitFor(async () => (await first.admin.clients()).length === 2, { what: "the connection for renewals" })
    proxy.turnTo(second.port, { keep: true })
    const before = proxy.accepted
    let wasReplaced = false
    mutex.on("disconnect", () => { wasReplaced = true })
    await waitFor(async () => {
        await mutex.withLock(() => {})
        return proxy.accepted >= before + 2 || "time" in await second.admin.commandCounts()
    }, { what: "the lane's second attempt", timeout: 60_000 })
    await mutex.close()
    // Each grant reads the clock for its token.
    if (!wasReplaced)
        return assert.equal((await second.admin.commandCounts()).time, undefined)
    // On a stalled machine, the runtime takes its own connection for dead, and rightly moves to `second`.
    await second.admin.command("CONFIG", "RESETSTAT")
    await first.admin.command("FLUSHALL")
    await refusesOtherNode(t, first, second, params)
}

test("with TLS and a client certificate, the lane takes and hands on a lock, however the records are cut", async (t) => {
    const server = await redis(t, { tls: true, clientCert: true, password: true })
    const proxy = await startProxy(server, t)
    const far = await opened(t, server.url("foo", PATIENT, proxy.port)), near = await opened(t, server.url("foo", PATIENT))
    await warm(near)
    await warm(far)
    const ids = async () => (await lines(server)).map(({ id }) => id)
    const before = await ids()
    proxy.trickle(19)
    const lock = await lockByLane(far)
    const next = near.withLock(({ token }) => token)
    await pending(near, 1)
    await lock.release()
    assert.ok(await next > lock.token)
    assert.deepEqual(await ids(), before)
    await Promise.all([ far.close(), near.close() ])
    await noLeftovers(server)
})

test("the lane sends no password to a server whose certificate is for another name", async (t) => {
    const [ good, bad ] = await Promise.all([ true, "wrong-name" ].map((tls) => redis(t, { tls, password: "secret" })))
    await refusesOtherNode(t, good, bad)
    assert.equal((await bad.admin.commandCounts()).hello, undefined)
})

for (const [ name, start, options ] of [
    [ "one server", redis ], [ "Sentinels", redisSentinel, { sentinels: 1, replicas: 0 } ], [ "a cluster", redisCluster, { replicas: 0 } ]
])
    test(`with tls=verify-ca, the lane accepts a certificate for another name: ${name}`, async (t) => {
        const server = await start(t, { ...options, tls: "wrong-name" })
        const lock = await lockByLane(await opened(t, server.url("foo", { ...PATIENT, grace: 0, tls: "verify-ca" })))
        await lock.release()
        await assert.rejects(opened(t, server.url("foo", { ...PATIENT, tls: "verify-ca", ca: tlsFiles.unknownCa })), { code: "ERR_TLS" })
    })

test("with tls=verify-ca, the lane sends no password to a server whose certificate has expired", async (t) => {
    const [ good, bad ] = await Promise.all([ "wrong-name", "expired" ].map((tls) => redis(t, { tls, password: "secret" })))
    await refusesOtherNode(t, good, bad, { tls: "verify-ca" })
    assert.equal((await bad.admin.commandCounts()).hello, undefined)
})

test("with a grace period, the lane leaves another primary at the same address alone", async (t) => {
    const [ first, second ] = await Promise.all([ redis(t), redis(t) ])
    await refusesOtherNode(t, first, second, { grace: 1 })
    assert.ok((await second.admin.commandCounts()).hello > 0)
})

test("the lane stays closed during the grace period, and opens after it", async (t) => {
    const server = await redis(t)
    ways.length = 0
    await timesOutInGrace(await opened(t, server.url("foo", { ...PATIENT, grace: 600 })))
    assert.deepEqual(new Set(ways), new Set([ "runtime" ]))
    await warm(await opened(t, server.url("bar", { ...PATIENT, grace: 1 })))
})

test("in a cluster, the lane goes to each lock's primary and follows its slot", async (t) => {
    const server = await redisCluster(t, { replicas: 0 })
    let id, mutex
    for (const node of server.nodes) {
        id = await server.idOn(node)
        mutex = await opened(t, server.url(id, { ...PATIENT, grace: 1 }))
        const lock = await lockByLane(mutex)
        const [ highWater ] = await node.admin.command("KEYS", "{*}lock.IPC-Mutex-rpm:token")
        assert.equal(await node.admin.command("GET", highWater), String(lock.token))
        await lock.release()
    }
    assert.doesNotMatch(String(await server.onAll("INFO", "errorstats")), /MOVED|CROSSSLOT/)
    const before = await lockByLane(mutex)
    const { to } = await server.reshard(id)
    await before.release()
    assert.equal(await holdsOn(to, id), 0)
    assert.ok((await lockByLane(mutex)).token > before.token)
    assert.equal(await holdsOn(to, id), 1)
})

test("a request that was withdrawn from a silent primary does not block its lock at the successor", async (t) => {
    const server = await redisCluster(t)
    const mutex = await opened(t, server.url("foo", { ...PATIENT, connect_timeout: 600 }))
    await warm(mutex)
    await server.replicated("foo")
    await (await server.primary("foo")).pause()
    await assert.rejects(mutex.lock({ timeout: 100 }), { code: "ERR_TIMEOUT" })
    const { next } = await server.failover("frozen", "foo")
    assert.equal(await mutex.withLock({ timeout: 60_000 }, () => holdsOn(next, "foo")), 1)
})

test("behind Sentinels, the lane leaves an old primary that still accepts writes", async (t) => {
    const server = await redisSentinel(t, { sentinels: 1 })
    const mutex = await opened(t, server.url("foo", PATIENT))
    await warm(mutex)
    await server.replicated()
    // Keeps the Sentinel from demoting the old primary, and from cutting its clients.
    const old = await server.primary()
    await old.admin.command("ACL", "SETUSER", "support", "-exec")
    let hasMoved = false
    mutex.on("reconnect", () => { hasMoved = true })
    const { next } = await server.failover("planned")
    await waitFor(async () => hasMoved && (await lines(old)).length === 0, { what: "the lane to leave" })
    await lockByLane(mutex)
    assert.deepEqual([ await holdsOn(old, "foo"), await holdsOn(next, "foo") ], [ 0, 1 ])
})
