// The headline: withLock() with an async function, on servers that are set up as in production.
import { tlsFiles } from "../../__test__/support/servers.mjs"
import { calls, inThread } from "../harness/alone.mjs"
import { RATE } from "../harness/metrics.mjs"
import { onDemand, targetOf } from "../harness/servers.mjs"

const contender = (role, label, name) => ({ role, label, file: "calls", name })
const manager = contender("ours", "ipc-mutex", "manager")
const local = [ contender("ours", "ipc-mutex", "mutex"), contender("peer", "async-mutex", "asyncMutex") ]
const metrics = [ RATE ]

const redis = { batch: "redis", where: "redis", contenders: [ manager, contender("peer", "redis-semaphore", "redisSemaphore") ] }
const busy = { ...redis, contenders: [ ...redis.contenders, contender("peer", "pipelined redis-semaphore", "pipelined") ] }
const tls = { where: "redisTls", ca: tlsFiles.ca }
const postgres = { batch: "postgres", where: "pgsqlDurable", contenders: [ manager, contender("peer", "pg_advisory_lock", "pgPool") ] }
const options = { token: false }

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
        scenario("pg", "PostgreSQL, one at a time", 1, postgres),
        scenario("pgnotoken", "PostgreSQL, one at a time, `token: false`", 1, { ...postgres, options }),
        scenario("pgtoken", "PostgreSQL, one at a time, reading the token", 1, { ...postgres, readsToken: true }),
        scenario("pg64", "PostgreSQL, 64 at once", 64, postgres),
        scenario("pgtoken64", "PostgreSQL, 64 at once, reading the token", 64, { ...postgres, readsToken: true }),
        inProcess("alone", "One process, one caller", 1),
        inProcess("hundred", "One process, 100 callers on one lock", 100)
    ]
}
