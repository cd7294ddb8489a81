// The headline: withLock() with an async function, on servers that are set up as in production.
import { tlsFiles } from "../../__test__/support/servers.mjs"
import { withAgents } from "../harness/agents.mjs"
import { onDemand } from "../harness/servers.mjs"
import { inSlices } from "../harness/slices.mjs"

const contender = (role, label, name) => ({ role, label, file: "calls", name })
const manager = contender("ours", "ipc-mutex", "manager")
const onRedis = [ manager, contender("peer", "redis-semaphore", "redisSemaphore") ]
const onPostgres = [ manager, contender("peer", "pg_advisory_lock on a pool of pg", "pgPool") ]

const plain = { contenders: onRedis, where: "redis" }
const tls = { contenders: onRedis, where: "redisTls", ca: tlsFiles.ca }
const cluster = { contenders: onRedis, where: "redisCluster", isCluster: true }
const postgres = { contenders: onPostgres, where: "pgsqlDurable" }
const local = [ contender("ours", "ipc-mutex", "mutex"), contender("peer", "async-mutex", "asyncMutex") ]
const metrics = [ { key: "perSecond", title: "calls", unit: "/s", better: "higher" } ]

const inProcess = (name, title, callers) => ({ name, title, contenders: local, metrics, runAll: inSlices({}, { kind: "calls", callers }) })

const scenario = (name, title, callers, { contenders, where, ...settings }) => ({
    name, title, contenders, metrics,
    async run (each, serverOf, { milliseconds, profile }) {
        const server = await serverOf(where)
        const target = { url: server.url(""), host: server.host, port: server.port, user: server.user, ...settings }
        const argument = { callers, milliseconds, profile: profile && (server.pids ?? []) }
        return withAgents(1, each, target, (agent) => agent.call("calls", argument))
    }
})

export const group = {
    name: "calls",
    title: "withLock()",
    start: onDemand,
    scenarios: [
        scenario("tls", "Redis with TLS, one at a time", 1, tls),
        scenario("tls64", "Redis with TLS, 64 at once", 64, tls),
        scenario("plain", "Redis, one at a time", 1, plain),
        scenario("plain64", "Redis, 64 at once", 64, plain),
        scenario("cluster", "Redis Cluster, one at a time", 1, cluster),
        scenario("pg", "PostgreSQL, one at a time", 1, postgres),
        scenario("pgnotoken", "PostgreSQL, one at a time, `token: false`", 1, { ...postgres, options: { token: false } }),
        scenario("pg64", "PostgreSQL, 64 at once", 64, postgres),
        inProcess("alone", "One process, one caller", 1),
        inProcess("hundred", "One process, 100 callers on one lock", 100)
    ]
}
