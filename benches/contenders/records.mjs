// As in calls.mjs, `under(name, fn)` runs a function under a lock.
import { createRequire } from "node:module"

const require = createRequire(import.meta.url)

export function manager ({ url }) {
    const locks = new (require("../../index.js").LockManager)(url)
    return { locks, under: (name, fn) => locks.withLock(name, fn), close: () => locks.close() }
}

export const advisory = ({ directUrl }) => manager({ url: directUrl })

export function readers (target) {
    const client = manager(target)
    return { ...client, under: (name, fn) => client.locks.withLock(name, { shared: true }, fn) }
}

export function perRecord (target) {
    const client = manager(target)
    let count = 0
    return { ...client, under: (name, fn) => client.under(`${name}:${process.pid}:${++count}`, fn) }
}

export function semaphore (target) {
    const client = manager(target)
    return { ...client, under: (name, fn) => client.locks.semaphore(name, { permits: 50 }).withLock(fn) }
}

export const onRedis = ({ redisUrl }) => semaphore({ url: redisUrl })

export const unlocked = () => ({ under: (_, fn) => fn() })

/** The database store with its defaults: it tries again every 250 ms. */
export async function verrou ({ dialect, connection, pool }) {
    const [ { LockFactory }, { knexStore } ] = await Promise.all([ import("@verrou/core"), import("@verrou/core/drivers/knex") ])
    const knex = require("knex")({ client: dialect, connection, ...pool && { pool } })
    const locks = new LockFactory(knexStore({ connection: knex }).factory())
    return { under: (name, fn) => locks.createLock(name).run(fn), close: () => knex.destroy() }
}
