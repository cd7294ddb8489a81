// Does a fault of Redis give a lock to two holders? One process holds a lock, and works until its package reports the loss. After the fault, a rival asks.
// Each package has a lease of 10 s, and its default renewal. Prints for how long both worked.
//
//     node benches/faults.mjs
import { fork } from "node:child_process"
import { once } from "node:events"
import { startProxy } from "../__test__/support/proxy.mjs"
import { startRedis } from "../__test__/support/servers.mjs"
import { now, sleep } from "./harness/clock.mjs"
import { installPeers } from "./harness/peers.mjs"
import { table } from "./harness/table.mjs"

const NAME = "order-42", LEASE = 10_000

async function ioredis (url) {
    const { default: Redis } = await import("ioredis")
    return new Redis(url).on("error", () => {})
}

/** Each connects, and resolves to a function that waits for the lock and keeps it. */
const PACKAGES = {
    async "ipc-mutex" (url) {
        const { LockManager } = await import("../index.mjs"), locks = new LockManager(url)
        await locks.open()
        return async (onLost) => (await locks.lock(NAME)).signal.addEventListener("abort", onLost)
    },
    async "redlock 5" (url) {
        const { default: Redlock } = await import("redlock5"), redlock = new Redlock([ await ioredis(url) ]).on("error", () => {})
        const hold = (onLost) => new Promise((granted) => redlock.using([ NAME ], LEASE, (signal) => {
            signal.addEventListener("abort", onLost)
            granted()
            return new Promise(() => {})
        }).catch(() => granted(hold(onLost))))
        return hold
    },
    async "redis-semaphore" (url) {
        const { Mutex } = await import("redis-semaphore"), redis = await ioredis(url)
        return (onLockLost) => new Mutex(redis, NAME, { onLockLost, acquireTimeout: 60_000 }).acquire()
    }
}

/** Writes entries of a cache until Redis has evicted the lock. */
async function evict ({ admin }) {
    const isKept = async () => (await admin.command("KEYS", `*${NAME}*`)).some((key) => !key.startsWith("{"))
    for (let count = 0; await isKept(); count++)
        await admin.command("SET", `cache:${count}`, "x".repeat(20_000), "EX", 3600)
}

const cache = (policy) => async (start) => {
    const server = await start({ config: [ "maxmemory 8mb", `maxmemory-policy ${policy}` ] })
    return { port: server.port, strike: () => evict(server) }
}

/** Each sets up its servers, and resolves to their port and the fault. */
const FAULTS = {
    async "a crash and a restart without persistence" (start) {
        const server = await start()
        return { port: server.port, strike: () => server.restart({ kill: true }) }
    },
    async "a failover to a replica that lacks the lock" (start) {
        const primary = await start(), replica = await start(), endpoint = await startProxy(primary)
        await replica.follow(primary)
        await replica.admin.command("REPLICAOF", "127.0.0.1", "1")
        return { port: endpoint.port, async strike () {
            await primary.kill()
            await replica.admin.command("REPLICAOF", "NO", "ONE")
            endpoint.turnTo(replica.port)
        } }
    },
    "an eviction under volatile-lru": cache("volatile-lru"),
    "an eviction under allkeys-lru": cache("allkeys-lru")
}

async function serve (name, url) {
    const hold = await PACKAGES[name](url).catch((error) => process.send({ refusal: error.code }, () => process.exit()))
    process.on("disconnect", () => process.exit()).once("message", async () => {
        await hold(() => process.send({ at: now() }))
        process.send({ at: now() })
    })
    process.send({})
}

/** The rival has connected before the fault, which comes a second after the holder's grant. */
async function outcomeOf (name, setUp) {
    const servers = [], { port, strike } = await setUp(async (options) => servers[servers.push(await startRedis(options)) - 1])
    const [ holder, rival ] = [ 0, 1 ].map(() => fork(new URL(import.meta.url), [ name, `redis://127.0.0.1:${port}` ]))
    const next = async (child) => (await once(child, "message", { signal: AbortSignal.timeout(60_000) }))[0]
    try {
        const [ { refusal } ] = await Promise.all([ holder, rival ].map(next))
        if (refusal !== undefined)
            return `refuses the server (${refusal})`
        holder.send("hold")
        await next(holder)
        const lost = next(holder)
        await sleep(1000)
        await strike()
        const struck = now()
        rival.send("hold")
        const [ { at: granted }, { at: stopped } ] = await Promise.all([ next(rival), lost ])
        const seconds = (nanoseconds) => `${(nanoseconds / 1e9).toFixed(1)} s`
        return granted < stopped ? `two holders for ${seconds(stopped - granted)}` : `one holder; the rival waits ${seconds(granted - struck)}`
    }
    finally {
        [ holder, rival ].forEach((child) => child.kill())
        await Promise.all(servers.map((server) => server.close()))
    }
}

if (process.send === undefined) {
    installPeers()
    const lines = []
    for (const [ title, setUp ] of Object.entries(FAULTS))
        lines.push([ title, ...await Promise.all(Object.keys(PACKAGES).map((name) => outcomeOf(name, setUp))) ])
    console.log(table(lines, [ "", ...Object.keys(PACKAGES) ]))
}
else
    await serve(...process.argv.slice(2))
