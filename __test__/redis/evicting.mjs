// What the tests of a Redis with a memory limit share.
import assert from "node:assert/strict"
import { startProxy } from "../support/proxy.mjs"
import { waitFor } from "../support/waiting.mjs"
import { processOf } from "./topology.mjs"

export const HOUR = 3_600_000, LEDGER = "{/lock.IPC-Mutex-rpm}:ledger"
export const limited = (policy, limit = "64mb") => ({ config: [ `maxmemory ${limit}`, `maxmemory-policy ${policy}` ] })
export const VOLATILE = limited("volatile-lru")

/** The entries of the ledger, and the copies of records. */
export const members = ({ admin }) => admin.command("ZRANGE", LEDGER, 0, -1)

export async function configure ({ admin }, policy, limit = "64mb") {
    await admin.command("CONFIG", "SET", "maxmemory-policy", policy)
    await admin.command("CONFIG", "SET", "maxmemory", limit)
}

/** Has the server evict every key with an expiry. */
export async function evictAll ({ admin }) {
    const [ , limit ] = await admin.command("CONFIG", "GET", "maxmemory")
    await admin.command("CONFIG", "SET", "maxmemory", 1)
    await waitFor(async () => !/expires=[1-9]/.test(await admin.command("INFO", "keyspace")), { what: "the eviction" })
    await admin.command("CONFIG", "SET", "maxmemory", limit)
}

/** The same server behind a proxy that hides these `fields` of `INFO`. Scripts still see them. */
export async function hiding (t, server, ...fields) {
    const proxy = await startProxy(server, t), pattern = new RegExp(`^(${fields.join("|")}):`, "gm")
    proxy.translate((bytes) => Buffer.from(bytes.toString("latin1").replace(pattern, (field) => `x${field.slice(1)}`), "latin1"))
    return { admin: server.admin, url: (id, params) => server.url(id, params, proxy.port) }
}

export const KINDS = {
    exclusive: [ (locks) => locks.lock("a"), (locks) => locks.tryLock("a", { shared: true }) ],
    shared: [ (locks) => locks.lock("b", { shared: true }), (locks) => locks.tryLock("b") ],
    permit: [ (locks) => locks.semaphore("c", { permits: 1 }).lock(), (locks) => locks.semaphore("c", { permits: 1 }).tryLock() ],
    reservation: [ (locks) => locks.tryReserve("d", HOUR), (locks) => locks.tryReserve("d", HOUR) ]
}

/** The kinds of which a second process gets one while the first still has it. */
export async function doubled (t, server, params, evict = () => evictAll(server)) {
    const [ first, second ] = [ processOf(t, server, params), processOf(t, server, params) ], found = []
    for (const [ take ] of Object.values(KINDS))
        assert.ok(await take(first))
    await evict()
    for (const [ kind, [ , tryToTake ] ] of Object.entries(KINDS))
        if (await tryToTake(second))
            found.push(kind)
    return found
}
