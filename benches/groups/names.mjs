// One lock per record, within one process and on the servers.
import { existsSync } from "node:fs"
import { fileURLToPath } from "node:url"
import { withAgents } from "../harness/agents.mjs"
import { TITLES, onDemand } from "../harness/servers.mjs"
import { inSlices } from "../harness/slices.mjs"

/** Node.js 24, where there is one for this platform: it has `worker_threads.locks`. All contenders run in the same. */
const NODE = fileURLToPath(new URL("../node_modules/node24/bin/node", import.meta.url))
const has24 = existsSync(NODE)
const contender = (role, label, name) => ({ role, label, file: "names", name, node: has24 ? NODE : undefined })

const local = [
    contender("ours", "LockManager", "ours"),
    contender("floor", "an await", "floor"),
    contender("peer", "async-lock", "asyncLock"),
    contender("peer", "async-mutex", "asyncMutex"),
    ...has24 ? [ contender("peer", "worker_threads.locks", "webLocks") ] : []
]
const redisPeers = [ contender("peer", "redlock 5", "redlock5"), contender("peer", "redis-semaphore", "redisSemaphore") ]
/** The floor of a name that is used for the first time is an open mutex. */
const firstUse = [ local[0], contender("floor", "100 open Mutexes", "openMutexes") ]
const metrics = [ { key: "perSecond", title: "calls", unit: "/s", better: "higher" } ]

const inProcess = (names) => inSlices({ url: "spm:" }, { kind: "calls", names })

const onServer = (where, quickly, fully) => async (each, serverOf, { quick }) => {
    const server = await serverOf(where)
    const target = { url: server.url(""), host: server.host, port: server.port }
    return withAgents(1, each, target, (agent) => agent.call("records", { count: quick ? quickly : fully }))
}

export const group = {
    name: "names",
    title: "One lock per record (spm, servers)",
    start: onDemand,
    scenarios: [
        { name: "hot", title: "100 names in turn", contenders: local, metrics, runAll: inProcess(100) },
        { name: "fresh", title: "A new name each time", contenders: local, metrics, runAll: inProcess(Infinity) },
        { name: "freshredis", title: "A new name each time, on Redis", contenders: [ ...firstUse, ...redisPeers ],
            run: onServer("redis", 3000, 10_000), metrics },
        ...[ "pgsql", "etcd", "consul" ].map((name) => ({
            name: `fresh${name}`, title: `A new name each time, on ${TITLES[name]}`, contenders: firstUse, run: onServer(name, 500, 1000),
            metrics
        }))
    ]
}
