// The private servers of the groups.
import { startProxy } from "../../__test__/support/proxy.mjs"
import { uptimeOf } from "../../__test__/support/servers/redis.mjs"
import { startConsul, startEtcd, startPostgres, startRedis, startRedisCluster, stores } from "../../__test__/support/servers.mjs"
import { waitFor } from "../../__test__/support/waiting.mjs"

const DURABLE = [ "fsync = on", "synchronous_commit = on", "full_page_writes = on" ]

/** PostgreSQL with the database `app`, in which the user may create tables. */
async function startOwned (config) {
    const server = await startPostgres({ database: "app", config })
    await server.admin.query(`ALTER DATABASE app OWNER TO ${server.user}`)
    return server
}

/** A Redis that is past its grace period, in which each new process would wait for its first lock. */
export async function startAgedRedis (options) {
    const server = await startRedis(options)
    await waitFor(async () => await uptimeOf(server) > 10, { every: 200, what: "the end of the grace period" })
    return server
}

const STARTS = {
    redis: startAgedRedis, pgsql: startPostgres, etcd: startEtcd, consul: startConsul,
    pgsqlOwned: () => startOwned([]),
    pgsqlRecords: () => startOwned([ ...DURABLE, "max_connections = 400" ]),
    mysql: () => stores.mysql.start(),
    redisTls: () => startAgedRedis({ tls: true }),
    redisEvicting: () => startAgedRedis({ config: [ "maxmemory 256mb", "maxmemory-policy volatile-lru" ] }),
    redisCluster: () => startRedisCluster({ replicas: 0 }),
    pgsqlDurable: () => startPostgres({ config: DURABLE })
}
export const TITLES = { redis: "Redis", pgsql: "PostgreSQL", etcd: "etcd", consul: "Consul" }

/** The `start` of a group on several servers. Its target is a function from a key of `STARTS` to that server, which starts at the first call. */
export const onDemand = () => onDemandOf((name) => STARTS[name]())

/** As `onDemand()`, for the servers that `start` gives by name. */
export async function onDemandOf (start) {
    const started = {}
    return {
        target: async (name) => started[name] ??= await start(name),
        stop: () => Promise.all(Object.values(started).map((server) => server.close()))
    }
}

/** What contenders need to connect to `server`, directly or through a relay. */
export const targetOf = (server, id = "", { port } = server) =>
    ({ url: server.url(id, {}, port), host: server.host, port, user: server.user, pids: server.pids })

/** The `start` of a group on one server. The URL of its target has `{id}` in it. */
export const onServer = (name) => async () => {
    const server = await STARTS[name]()
    return { target: targetOf(server, "{id}"), stop: () => server.close() }
}

/** A relay that delays each direction by a timer of 1 ms, which makes a round trip of 2 to 3 ms. It is added to `opened`. */
export async function distant (server, opened) {
    const relay = await startProxy(server)
    relay.delay(1)
    opened.push(relay)
    return relay
}
