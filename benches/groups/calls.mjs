// withLock() with an async function, on servers that are set up as in production.
import { tlsFiles } from "../../__test__/support/servers.mjs"
import { calls, countedCalls, inThread } from "../harness/alone.mjs"
import { RATE } from "../harness/metrics.mjs"
import { onDemand, targetOf } from "../harness/servers.mjs"

const contender = (role, label, name, file = "calls") => ({ role, label, file, name })
const manager = contender("ours", "ipc-mutex", "manager")
const local = [ contender("ours", "ipc-mutex", "mutex"), contender("peer", "async-mutex", "asyncMutex") ]
const metrics = [ RATE ]

const redis = { batch: "redis", where: "redis", contenders: [ manager, contender("peer", "redis-semaphore", "redisSemaphore") ] }
const busy = { ...redis, contenders: [ ...redis.contenders, contender("peer", "pipelined redis-semaphore", "pipelined") ] }
const tls = { where: "redisTls", ca: tlsFiles.ca }
const postgres = { batch: "postgres", where: "pgsqlDurable", contenders: [ manager, contender("peer", "pg_advisory_lock", "pgPool") ] }
const options = { token: false }

/** The same peers beside a contender of route.mjs. */
const route = (setup) => ({ ...setup, contenders: [ contender("ours", "ipc-mutex", "manager", "route"), ...setup.contenders.slice(1) ] })
const monitored = { ...redis, contenders: [
    contender("ours", "ipc-mutex", "monitored", "route"),
    contender("peer", "pipelined redis-semaphore with metrics", "monitoredPipelined", "route")
] }
const transfers = { ...redis, contenders: [
    contender("ours", "ipc-mutex", "transfer", "route"),
    contender("peer", "redlock 5", "redlockTransfer", "route"),
    contender("peer", "pipelined redlock 5", "pipelinedTransfer", "route")
] }
const COMMANDS = { key: "commands", title: "commands per call", unit: "", better: "lower" }

const inProcess = (name, title, callers) => ({ name, title, contenders: local, metrics, load: inThread({ kind: "calls", callers }), reach: () => ({}) })

const scenario = (name, title, callers, { batch, contenders, where, query = "", ...settings }) => ({
    name, title, batch, contenders, metrics, load: calls({ callers }),
    async reach (serverOf) {
        const target = targetOf(await serverOf(where))
        return { ...target, url: target.url + query, ...settings }
    }
})

export const group = {
    name: "calls",
    title: "withLock()",
    start: onDemand,
    scenarios: [
        scenario("plain", "Redis, one at a time", 1, redis),
        scenario("plain64", "Redis, 64 at once", 64, busy),
        scenario("tls", "Redis with TLS, one at a time", 1, { ...redis, ...tls }),
        scenario("tls64", "Redis with TLS, 64 at once", 64, { ...busy, ...tls }),
        scenario("maxhold64", "Redis with `max_hold`, 64 at once", 64, { ...redis, query: "?max_hold=600" }),
        scenario("cluster", "Redis Cluster, one at a time", 1, { ...redis, where: "redisCluster", isCluster: true }),
        scenario("route1", "Redis, a route's call, one at a time", 1, route(redis)),
        scenario("route64", "Redis, a route's call, 64 at once", 64, route(busy)),
        scenario("monitored64", "Redis, a route's call with monitoring, 64 at once", 64, monitored),
        { ...scenario("transfer64", "Redis, two names, 64 at once", 64, transfers), metrics: [ RATE, COMMANDS ], load: countedCalls({ callers: 64 }) },
        scenario("pg", "PostgreSQL, one at a time", 1, postgres),
        scenario("pgnotoken", "PostgreSQL, one at a time, `token: false`", 1, { ...postgres, options }),
        scenario("pgtoken", "PostgreSQL, one at a time, reading the token", 1, { ...postgres, readsToken: true }),
        scenario("pg64", "PostgreSQL, 64 at once", 64, postgres),
        scenario("pgtoken64", "PostgreSQL, 64 at once, reading the token", 64, { ...postgres, readsToken: true }),
        scenario("pgroute", "PostgreSQL, a route's call, one at a time", 1, route(postgres)),
        scenario("pgroutenotoken", "PostgreSQL, a route's call, one at a time, `token: false`", 1, { ...route(postgres), options }),
        scenario("pgroute64", "PostgreSQL, a route's call, 64 at once", 64, route(postgres)),
        inProcess("alone", "One process, one caller", 1),
        inProcess("hundred", "One process, 100 callers on one lock", 100)
    ]
}
