// Semaphores and busy locks behind a relay that delays each direction. A server without delay hides round trips that follow each other.
import { calls } from "../harness/alone.mjs"
import { backlog } from "../harness/contended.mjs"
import { RATE } from "../harness/metrics.mjs"
import { TITLES, distant, onDemand, targetOf } from "../harness/servers.mjs"

const contender = (role, label, name, file = "network") => ({ role, label, file, name })
const semaphore = contender("ours", "ipc-mutex", "semaphore")
const manager = contender("ours", "ipc-mutex", "manager", "calls")
const peerSemaphore = contender("peer", "redis-semaphore", "redisSemaphore")
const LOCK_PEERS = {
    redis: contender("peer", "redis-semaphore", "redisSemaphore", "calls"),
    pgsql: contender("peer", "pg_advisory_lock", "pgPool", "calls")
}

const IN_USE = { key: "inUse", title: "permits in use", unit: "", better: "higher" }
const free = calls({ names: 1, warmUp: 0, slice: 40 })

/** The relay's timers set the pace, so processes differ little and few rounds suffice. */
const scenario = (where, name, title, contenders, load, { permits, metric = RATE } = {}) => ({
    name: `${where}${name}`, title: `${TITLES[where]} 2 ms away, ${title}`, contenders, metrics: [ metric ], load, rounds: 3,
    async reach (serverOf, opened) {
        const server = await serverOf(where)
        return { ...targetOf(server, "", await distant(server, opened)), permits }
    }
})

const hundredPermits = (where, callers, beside, slice) => scenario(where, `permits${callers}`, `100 permits, ${callers} callers, 20 ms each`,
    [ semaphore, beside ], backlog({ callers, permits: 100, work: 20, slice }), { permits: 100 })

const fleet = (where) => scenario(where, "backlog", "4 processes, 50 permits, a backlog of 50 ms calls",
    where === "redis" ? [ semaphore, peerSemaphore ] : [ semaphore ],
    backlog({ processes: 4, callers: 50, permits: 50, work: 50, slice: 3000 }), { permits: 50, metric: IN_USE })

export const group = {
    name: "network",
    title: "Across a network (2 to 3 ms per round trip)",
    start: onDemand,
    scenarios: [
        ...[ 100, 200 ].map((callers) => hundredPermits("redis", callers, peerSemaphore)),
        ...[ "pgsql", "etcd", "consul" ].map((where) => hundredPermits(where, 100, contender("floor", "100 separate locks", "separateLocks"), 1500)),
        ...Object.keys(TITLES).map(fleet),
        ...Object.entries(LOCK_PEERS).flatMap(([ where, peer ]) => [
            scenario(where, "busy", "20 callers on one name", [ manager, peer ], backlog({ callers: 20 })),
            scenario(where, "free", "one free name", [ manager, peer ], free)
        ]),
        scenario("redis", "transfer", "two free names",
            [ contender("ours", "ipc-mutex", "transfer", "route"), contender("peer", "redlock 5", "redlockTransfer", "route") ], calls({ slice: 40 })),
        scenario("redis", "readers", "100 readers, 20 ms each",
            [ contender("ours", "ipc-mutex", "readers", "records"), contender("floor", "no lock", "unlocked", "records") ],
            backlog({ callers: 100, permits: Infinity, work: 20 })),
        scenario("pgsql", "try", "`tryLock()` of a free name", [ contender("ours", "ipc-mutex", "tries"), LOCK_PEERS.pgsql ], free)
    ]
}
