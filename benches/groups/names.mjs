// One lock per record: within one process, on one machine and on the servers.
import threads from "node:worker_threads"
import { calls, inThread } from "../harness/alone.mjs"
import { RATE } from "../harness/metrics.mjs"
import { TITLES, onDemand, targetOf } from "../harness/servers.mjs"
import { inNewFolder } from "../harness/sizes.mjs"

const contender = (role, label, name) => ({ role, label, file: "names", name })

const local = [
    contender("ours", "LockManager", "ours"),
    contender("floor", "an await", "floor"),
    contender("peer", "async-lock", "asyncLock"),
    contender("peer", "async-mutex", "asyncMutex"),
    ...threads.locks === undefined ? [] : [ contender("peer", "worker_threads.locks", "webLocks") ]
]
const withOptions = [ local[0], contender("peer", "with signal", "withSignal"), contender("peer", "with maxHold", "withMaxHold") ]
const route = [ { ...local[0], file: "route", name: "manager" }, ...local.slice(1) ]
const redisPeers = [ contender("peer", "redlock 5", "redlock5"), contender("peer", "redis-semaphore", "redisSemaphore") ]
/** The floor of a name that is used for the first time is an open mutex. */
const firstUse = [ local[0], contender("floor", "100 open Mutexes", "openMutexes") ]
const metrics = [ RATE ]

const inProcess = (name, title, names) =>
    ({ name, title, contenders: local, metrics, load: inThread({ kind: "calls", names }), reach: () => ({ url: "spm:" }) })

const onMachine = (model, reach) => ({
    name: `many${model}`, title: `5,000 names in turn, on ${model}:`, contenders: [ local[0], contender("floor", "8 names", "fewNames") ], metrics,
    load: inThread({ kind: "calls", names: 5000 }), reach
})

const onServer = (where, contenders, warmUp) => ({
    name: `fresh${where}`, title: `A new name each time, on ${TITLES[where]}`, contenders, metrics,
    load: calls({ names: Infinity, warmUp }), reach: async (serverOf) => targetOf(await serverOf(where))
})

export const group = {
    name: "names",
    title: "One lock per record (spm, lpm, mpm, servers)",
    start: onDemand,
    scenarios: [
        inProcess("hot", "100 names in turn", 100),
        inProcess("fresh", "A new name each time", Infinity),
        { ...inProcess("options", "100 names in turn, beside calls with an option", 100), contenders: withOptions },
        { ...inProcess("spmroute", "100 names in turn, a route's call", 100), contenders: route },
        { ...inProcess("spmroutefresh", "A new name each time, a route's call", Infinity), contenders: route },
        onMachine("lpm", inNewFolder),
        onMachine("mpm", () => ({ url: "mpm:" })),
        onServer("redis", [ ...firstUse, ...redisPeers ], 5000),
        ...[ "pgsql", "etcd", "consul" ].map((where) => onServer(where, firstUse, 200))
    ]
}
