// Private real servers for tests: each on free loopback ports and in a temporary folder, ended with the test or, whatever
// happens, with the test process.
//
//     test("a waiter gets the lock when the server is back", async (t) => {
//         const server = await redis(t, { password: true, persistent: true })
//         const mutex = new Mutex(server.url("foo", { ttl: 3 }))
//         ...
//         await server.restart()
//         ...
//         await noLeftovers(server)
//     })
//
// Options of all: `password` (a text, or true for a random one), `user`, `tls` (true, or "expired", "wrong-name" or "version-1" for a
// server that shows such a certificate), `clientCert: true` (with tls: the server wants one), `config` (see below), `disk` (a disk of
// its own of so many megabytes, for root, to be used up by `fillDisk()`), `host` (the `serverHost` of a network of hosts.mjs).
// etcd, Consul and MongoDB also take `hosts`: one of `addServerHosts()` for each node.
//
// - Redis: `persistent: true`: a restart keeps the data (append-only file), else it loses it. `config`: lines of redis.conf.
// - Redis behind Sentinels: also `replicas` (1), `sentinels` (3), `sentinelUser`, `sentinelPassword`. Redis Cluster: also `primaries` (3), `replicas`
//   (1 for each). servers/redis-topology.mjs has their failovers, and servers/redis-cluster.mjs the resharding.
// - PostgreSQL: `auth`: "scram" (default with a password), "md5", "password" or "trust" (default without). `database`: made if
//   it is missing, and in the URLs. `standby: true`: a read-only hot standby. `replicated: true`: it can
//   `follow()` another server and be promoted. The user is "tester" by default.
//   `config`: lines of postgresql.conf. `mayCreate: true`: the user may create schemas in `database`.
// - `postgresTable`: PostgreSQL behind PgBouncer, with the URLs of locks in a table. `behind` is the database server, and `admin` is its view.
// - etcd: `nodes: 3`. With a password the user is "tester" by default. `config`: command line arguments. With `isDivisible: true`,
//   `isolate(node)` cuts a node off from the others until `reunite()`.
// - Consul: `acl: true` (as with a password): deny by default, `server.password` is a token for keys and sessions.
//   `config`: an object, merged with the others' settings.
// - MySQL: MariaDB, unless `software` is "mysql". The user "tester" may do anything in the database "app". `config`: command line arguments.
// - MongoDB: standalone, or a replica set of so many `nodes`, or with `mongos: true` a sharded cluster. With a password, "tester" has the role `readWrite`
//   in "app". A set elects only on `elect()`, unless it has an `electionTimeout` (milliseconds). `settings`: those of the set. `config`: command line
//   arguments. servers/mongodb.mjs has the failovers, and `uri()`, the standard URL.
//
// What they resolve with is described at class `Server` in servers/server.mjs; in short: `name`, `host`, `port`, `pid`, `pids`,
// `user`, `password`, `tlsFiles`, `url(id, params, where)`, `stop()`, `kill()`, `start()`, `restart({ wipe, kill })`, `pause()`,
// `resume()`, `close()`, `connections()`, `leftovers()`, `nodes` (etcd: each with `port`, `pid`, `leads()` and a life cycle of
// its own) and `admin`, the tests' own view:
//
// | server | `admin`                                                                                                |
// |--------|--------------------------------------------------------------------------------------------------------|
// | Redis  | `command(...words)`, `keys()`, `clients()`, `commandCounts()`                                            |
// | pgsql  | `query(sql)` -> rows of texts, `sessions()`, `locks()`, `terminate(pids?)`                                |
// | etcd   | `call(path, body)` (JSON gateway), `keys()`, `leases()`, `revoke(lease)`, `put(key, value)`, `remove(key)` |
// | Consul | `call(method, path, body)`, `keys()`, `sessions()`, `destroy(session)`, `remove(key)`                     |
import { AssertionError } from "node:assert"
import { startRedis, store as redisStore } from "./servers/redis.mjs"
import { startRedisCluster } from "./servers/redis-cluster.mjs"
import { startRedisSentinel } from "./servers/redis-sentinel.mjs"
import { startPostgres, store as postgresStore } from "./servers/postgres.mjs"
import { startPostgresTable, store as tableStore } from "./servers/postgres-table.mjs"
import { startEtcd, store as etcdStore } from "./servers/etcd.mjs"
import { startConsul, store as consulStore } from "./servers/consul.mjs"
import { startMysql, store as mysqlStore } from "./servers/mysql.mjs"
import { startKubernetes } from "./servers/kubernetes.mjs"
import { startMongodb } from "./servers/mongodb.mjs"
import { startPgBouncer } from "./servers/pgbouncer.mjs"
import { atEnd } from "./ending.mjs"
import { ensureServers, requiresAll } from "./install.mjs"
import { waitFor } from "./waiting.mjs"

export { startRedis, startRedisCluster, startRedisSentinel, startPostgres, startEtcd, startConsul, startMysql, startMongodb, startPgBouncer }
export { tlsFiles } from "./servers/server.mjs"
export { base64, text } from "./servers/etcd.mjs"

/** A private server that ends with test (or suite) `t`: `await redis(t, options)`. */
export const redis = ending(startRedis)
/** As `redis`. */
export const redisSentinel = ending(startRedisSentinel)
/** As `redis`. */
export const redisCluster = ending(startRedisCluster)
/** As `redis`. */
export const postgres = ending(startPostgres)
/** As `redis`. */
export const postgresTable = ending(startPostgresTable)
/** As `redis`. */
export const etcd = ending(startEtcd)
/** As `redis`. */
export const consul = ending(startConsul)
/** As `redis`. */
export const mysql = ending(startMysql)
/** As `redis`, without options. It is not among `stores`: its start is too costly for every shared test. */
export const kubernetes = ending(startKubernetes)
/** As `redis`. It is not among `stores`, whose tests also run without conda-forge. */
export const mongodb = ending(startMongodb)

/**
 * A private PgBouncer in front of `server`, a PostgreSQL without password and TLS, that ends with test `t`.
 * Options: `mode` ("transaction" by default, "session", "statement"), `config` (lines of pgbouncer.ini). It has `url`, `port`
 * and the life cycle of a server.
 */
export async function pgbouncer (t, server, options) {
    return await ending((rest) => startPgBouncer(server, rest))(t, options)
}

/** The path of Prometheus's tool for rules. It is no server, but is installed like one. */
export const promtool = async () => (await ensureServers([ "promtool" ])).promtool

/** What sets stores apart in the tests that they share. */
const CAPABILITIES = [
    "legacy", // 1.1.2 has the store, and legacy.mjs has a contender for it
    "tls",
    "freshCertificates", // the first call after a cut reports a certificate file that has become invalid
    "leases", // holds are keys with a lease, and outlive their connection
    "records", // the record engine keeps the locks: holds outlive their connection, and a loss shows at the next renewal
    "lockDelay", // a lost lock stays closed for `lockdelay`
    "loginPerConnection" // each new connection asks for credentials
]

/**
 * What the shared tests know of a store. Its file in servers/ exports it.
 *
 * @typedef {object} Store
 * @property {(options?: object) => Promise<object>} start starts a server that the caller closes
 * @property {string[]} capabilities some of `CAPABILITIES`
 * @property {number} shortTtl seconds of a short lease that the store accepts
 * @property {string} greeting what a running server answers on a new connection
 * @property {(server: object, name: string) => Promise<unknown>} put stores something that is no lock
 * @property {(server: object, name: string) => Promise<boolean>} has finds what `put` stored
 * @property {(server: object) => Promise<unknown>} loseHolds ends every hold without its holder
 */

/**
 * The registry, by the name in the URL's scheme. An entry enrols a store in the shared tests.
 * @type {Record<string, Store>}
 */
export const stores = Object.freeze({
    redis: redisStore,
    pgsql: postgresStore,
    "pgsql+table": tableStore,
    mysql: mysqlStore,
    consul: consulStore,
    etcd: etcdStore
})

/**
 * Where the contract suite of crates/runtime/tests/servers/with_servers/ runs. A server from conda-forge has `software`, its name in software.mjs.
 * @type {Record<string, Pick<Store, "start" | "capabilities" | "shortTtl"> & { software?: string }>}
 */
export const contractStores = Object.freeze({
    ...stores,
    kubernetes: { start: startKubernetes, capabilities: [ "records" ], shortTtl: 3, software: "kubernetes" },
    mongodb: { start: () => startMongodb({ password: true }), capabilities: [ "records" ], shortTtl: 3, software: "mongodb" },
    pgsql: { ...postgresStore, start: () => startPostgres({ database: "postgres", marks: true }) },
    "oracle-mysql": { ...mysqlStore, start: () => startMysql({ software: "mysql" }), software: "mysql" }
})

/** For tests that do the same on each store: `servers.redis(t)`. */
export const servers = Object.freeze(Object.fromEntries(Object.entries(stores).map(([ name, { start } ]) => [ name, ending(start) ])))

/** Whether a store has a capability. Throws for a misspelt one, which would switch tests off. */
export function supports (name, capability) {
    const { capabilities } = stores[name]
    for (const each of [ capability, ...capabilities ])
        if (!CAPABILITIES.includes(each))
            throw new Error(`unknown capability "${each}"`)
    return capabilities.includes(capability)
}

/** Those of `servers` that have a capability. */
export function serversWith (capability) {
    return Object.fromEntries(Object.entries(servers).filter(([ name ]) => supports(name, capability)))
}

function ending (start) {
    return async (t, options) => {
        const server = await start(options).catch((error) => {
            // In a file that is run by hand, this leaves the test out: unlike `skip()`, `todo()` lets a test end by throwing.
            if (error.code === "ERR_NO_SERVER" && !requiresAll())
                t.todo?.("left out: a server is missing")
            throw error
        })
        // The function `after` of node:test for a whole file, or the context of a test.
        if (typeof t === "function")
            t(() => server.close())
        else
            atEnd(t, () => server.close())
        return server
    }
}

/**
 * Resolves once clients have left nothing at `server`: no key, session, lease, advisory lock or connection.
 * Fails with the list of what is still there after `timeout` (30,000) milliseconds.
 *
 * @param {import("./servers/server.mjs").Server} server
 * @param {object} [options]
 * @param {number} [options.timeout] milliseconds
 * @param {boolean} [options.connections] false: open connections are no fault
 * @param {RegExp} [options.ignore] what matches it is no fault either
 */
export async function noLeftovers (server, { timeout = 30_000, ...options } = {}) {
    let found = []
    try {
        await waitFor(async () => {
            found = await server.leftovers(options)
            return found.length === 0
        }, { timeout, every: 50, backOff: true, what: "a clean server" })
    }
    catch (error) {
        throw new AssertionError({ message: `left behind at ${server.name}:\n${found.join("\n") || error.cause?.message}`,
            actual: found, expected: [], operator: "noLeftovers", stackStartFn: noLeftovers })
    }
}
