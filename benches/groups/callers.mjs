// Each way to take a lock, with 1, 100 and 10,000 callers that never leave it idle.
import { calls, steady } from "../harness/alone.mjs"
import { RATE } from "../harness/metrics.mjs"
import { onDemand } from "../harness/servers.mjs"
import { STORES, forEachCount } from "../harness/sizes.mjs"

const ours = (name) => ({ role: "ours", label: "ipc-mutex", file: "callers", name, takesBuild: true })
const peer = (label, name, file = "callers") => ({ role: "peer", label, file, name })

const exclusive = [ ours("withLock"), peer("async-mutex", "asyncMutex", "calls") ]
const acquiring = peer("async-mutex", "asyncMutexAcquire")

const ROWS = {
    signal: { title: "withLock() with a timeout and a signal", contenders: [ ours("withSignal"), peer("async-lock", "asyncLock") ] },
    lock: { title: "lock()", contenders: [ ours("lock"), acquiring ] },
    using: { title: "await using", contenders: [ ours("awaitUsing"), acquiring ] },
    trylock: {
        title: "tryLock(), each on its own name", contenders: [ ours("tryLock"), peer("async-mutex", "asyncMutexTry") ],
        load: (callers) => steady({ callers, names: callers })
    },
    withlock: { title: "withLock()", contenders: exclusive },
    permits: { title: "withLock() on 5 permits", contenders: [ ours("permit"), peer("p-limit", "pLimit") ], permits: 5 },
    lpm: { title: "withLock()", contenders: exclusive, store: "lpm" },
    mpm: { title: "withLock()", contenders: exclusive, store: "mpm" },
    // Readers that paused inside their function would renew their holds in the slices of the other contenders.
    readers: {
        title: "a shared lock", contenders: [ ours("reader"), peer("pipelined redis-semaphore", "redisReader") ], store: "redis", permits: 10_000,
        load: (callers) => ({ ...calls({ callers, isExclusive: false }), ...callers > 100 && { slices: 3 } })
    }
}

export const group = {
    name: "callers",
    title: "Callers that never leave a lock idle",
    start: onDemand,
    scenarios: forEachCount(ROWS, ({ title, contenders, store = "spm", permits, load = (callers) => steady({ callers }) }, count) => ({
        title: `${STORES[store].title}, ${title}, callers: ${count}`, contenders, metrics: [ RATE ], load: load(count),
        reach: async (...given) => ({ ...await STORES[store].reach(...given), permits })
    }))
}
