// What docs/performance.md and docs/internals/benchmarks.md show, and so what `npm run bench` measures without arguments.
// A scenario belongs in `SECTIONS` only if `npm run bench -- --against .` gives its first metric a ratio within `NOISE` of 1.

export const NOISE = 0.05

/**
 * @typedef {object} Row shows one metric of a scenario
 * @property {string} id `<group>/<scenario>`
 * @property {string} title
 * @property {string} peer the label of a contender
 * @property {string} [metric] its key; by default the first
 * @property {boolean} [token] false: the calls of ipc-mutex fetch no fencing token. Of the peers, only simple-redis-mutex fetches one
 * @property {string} [floor] the id of the scenario that has the floor, if that is another
 * @property {boolean} [headline] the README has the row too. It must have the best and the worst row of the PostgreSQL table
 */

/** One row for each of `metrics`, which has their titles by key. `headlines` has the keys for the README. */
const rowsOf = (metrics, floor) => (name, store, peer, { token, headlines = [] } = {}) => Object.entries(metrics)
    .map(([ metric, title ]) => ({ id: `route/${name}`, title: `${store}, ${title}`, headline: headlines.includes(metric), peer, metric, token, floor }))
const free = rowsOf({ one: "1 client", many: "32 clients" }, "route/onspm")
const busy = rowsOf({ perSecond: "contended", wait: "contended, p99 of the wait" })

/** @type {Row[]} each shows its own noise */
export const ROUTE = [
    ...free("onspm", "In one process", "async-lock"),
    ...free("onredis", "Redis", "redis-semaphore"),
    ...free("onredis", "Redis", "pipelined redis-semaphore", { headlines: [ "many" ] }).filter(({ metric }) => metric === "many"),
    ...free("monitored", "Redis, monitored", "redis-semaphore with metrics"),
    ...free("ontable", "PostgreSQL table", "@verrou/core", { headlines: [ "many" ] }),
    ...free("ontable", "PostgreSQL table", "pg_advisory_lock", { headlines: [ "one" ] }),
    ...free("onpgtoken", "PostgreSQL advisory locks", "pg_advisory_lock"),
    ...busy("busyredis", "Redis", "redis-semaphore", { headlines: [ "wait" ] }),
    ...busy("busyredis", "Redis", "simple-redis-mutex"),
    ...busy("busytable", "PostgreSQL table", "@verrou/core", { headlines: [ "wait" ] }),
    ...busy("busytable", "PostgreSQL table", "pg_advisory_lock", { headlines: [ "perSecond", "wait" ] }),
    ...busy("busypg", "PostgreSQL advisory locks, `token: false`", "pg_advisory_lock", { token: false })
]

/** @type {Array<{ title: string, rows: Row[] }>} */
export const SECTIONS = [
    { title: "The route's call without work", rows: [
        { id: "calls/route1", title: "Redis, one at a time", peer: "redis-semaphore" },
        { id: "calls/route64", title: "Redis, 64 at once", peer: "pipelined redis-semaphore" },
        { id: "calls/monitored64", title: "Redis, 64 at once, monitored", peer: "pipelined redis-semaphore with metrics" },
        { id: "calls/transfer64", title: "Redis, two names, 64 at once", peer: "pipelined redlock 5" },
        { id: "network/redistransfer", title: "Redis 2 ms away, two names, one at a time", peer: "redlock 5" },
        { id: "calls/pgroute", title: "PostgreSQL advisory locks, one at a time", peer: "pg_advisory_lock" },
        { id: "calls/pgroutenotoken", title: "PostgreSQL advisory locks, one at a time, `token: false`", peer: "pg_advisory_lock", token: false },
        { id: "calls/pgroute64", title: "PostgreSQL advisory locks, 64 at once", peer: "pg_advisory_lock" },
        { id: "names/spmroute", title: "`spm:`, repeated names", peer: "async-lock" },
        { id: "names/spmroutefresh", title: "`spm:`, new names", peer: "async-lock" }
    ] },
    { title: "Without a server", rows: [
        { id: "names/hot", title: "`spm:`, a lock by name", peer: "async-lock" },
        { id: "calls/hundred", title: "`spm:`, 100 callers on one `Mutex`", peer: "async-mutex" },
        { id: "permits/full", title: "`spm:`, 100 callers on 5 permits", peer: "p-limit" },
        { id: "lpm/free", title: "`lpm:`, one call at a time", peer: "proper-lockfile" },
        { id: "lpm/handover", title: "`lpm:`, time of a [hand-over](../performance.md#waiting)", peer: "fs-ext", token: false }
    ] },
    { title: "A server on the same machine", rows: [
        { id: "calls/plain", title: "Redis, one call at a time", peer: "redis-semaphore" },
        { id: "calls/cluster", title: "Redis Cluster, one at a time", peer: "redis-semaphore" },
        { id: "calls/pg", title: "PostgreSQL advisory locks, one at a time, `async () => {}`", peer: "pg_advisory_lock", token: false },
    ] },
    { title: "A server 2 ms away", rows: [
        { id: "network/redisfree", title: "Redis, one call at a time", peer: "redis-semaphore" },
        { id: "network/redisbusy", title: "Redis, 20 callers on one name", peer: "redis-semaphore" },
        { id: "network/redispermits100", title: "Redis, 100 callers on 100 permits", peer: "redis-semaphore" },
        { id: "network/pgsqlbusy", title: "PostgreSQL advisory locks, 20 callers on one name, `async () => {}`", peer: "pg_advisory_lock", token: false },
        { id: "records/tablefree", title: "PostgreSQL table, one at a time", peer: "@verrou/core" },
        { id: "records/mysqlfree", title: "MariaDB, one at a time", peer: "@verrou/core" }
    ] },
    { title: "A synchronous standby 2 ms away", rows: [
        { id: "records/replicatedbusy", title: "PostgreSQL table, 4 processes on one name", peer: "@verrou/core" },
        { id: "records/replicatedbusy", title: "PostgreSQL table, 4 processes, p99 of the wait", peer: "@verrou/core", metric: "wait" }
    ] }
]

const cpuRow = (name, title) => ({ id: `cpu/${name}`, title, peer: "pipelined redis-semaphore" })

/** @type {Row[]} the rows of `npm run bench -- cpu`. A row without a `peer` shows only the figure of ipc-mutex */
export const CPU_TIME = [
    cpuRow("lock", "A lock, the server alone"),
    cpuRow("evictinglock", "A lock under `volatile-lru`, the server alone"),
    cpuRow("reserve", "A reservation, client and server"),
    cpuRow("evictingreserve", "A reservation under `volatile-lru`, client and server"),
    cpuRow("cart", "A cart of six seats, client and server"),
    { id: "cpu/polls", title: "Scripts for the polls of 100 idle interruptible holds" },
    { id: "cpu/notice", title: "Time until an interrupt is noticed, with 2,000 holds", peer: "ipc-mutex with 200 holds" }
]

/** The panels of docs/hand-over.svg. Each shows the first metric of its scenario. */
export const PANELS = [
    { id: "redis/handover", title: "Hand-over to a waiting process", hint: "median time on Redis; less is better" },
    { id: "redis/order", title: "Calls served in order of arrival", hint: "4 processes on one lock; more is fairer" }
].map((panel) => ({ ...panel, peers: [ "redis-semaphore", "redlock 5" ] }))

/** @type {Row[]} the rows of `npm run bench -- first` */
export const FIRST_LOCK = [
    { id: "first/firstspm", title: "`spm:`", peer: "async-mutex" },
    { id: "first/firstmutex", title: "`spm:`, `Mutex`", peer: "async-mutex" },
    { id: "first/firstlpm", title: "`lpm:`", peer: "proper-lockfile" },
    { id: "first/firstlockfile", title: "`ipc-mutex/proper-lockfile`", peer: "proper-lockfile" },
    { id: "first/firstredis", title: "Redis", peer: "redis-semaphore" }
]

/** The rows of `npm run bench -- standbys`, and the numbers of standbys in their columns. */
export const STANDBYS = {
    counts: [ 20, 200 ],
    stores: {
        redis: "Redis", table: "PostgreSQL table", pgsql: "PostgreSQL advisory locks", mysql: "MariaDB", consul: "Consul", etcd: "etcd",
        kubernetes: "Kubernetes, with its etcd"
    }
}
export const STANDBY_IDS = Object.keys(STANDBYS.stores).flatMap((store) => STANDBYS.counts.map((count) => `standbys/${store}${count}`))

/** The labels of the peers that are shown, by the id of the scenario. */
export const PUBLISHED = new Map([
    ...[ ...ROUTE, ...SECTIONS.flatMap(({ rows }) => rows) ]
        .map(({ id }, _, all) => [ id, all.filter((row) => row.id === id).map(({ peer }) => peer) ]),
    ...CPU_TIME.map(({ id, peer }) => [ id, peer === undefined ? [] : [ peer ] ]),
    ...PANELS.map(({ id, peers }) => [ id, peers ])
])
