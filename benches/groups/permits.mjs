// Semaphores, within one process and on Redis.
import { alone, handOver } from "../harness/handover.mjs"
import { onDemand } from "../harness/servers.mjs"
import { inSlices } from "../harness/slices.mjs"

const contender = (role, label, name) => ({ role, label, file: "permits", name })
const ours = contender("ours", "ipc-mutex", "ours")

const inProcess = (callers) => ({
    contenders: [ ours, contender("peer", "async-mutex", "asyncMutex"), contender("peer", "p-limit", "pLimit") ],
    metrics: [ { key: "perSecond", title: "calls", unit: "/s", better: "higher" } ],
    runAll: inSlices({ url: "spm:", permits: 5 }, { kind: "permits", callers })
})

const onRedis = (permits, measure) => ({
    contenders: [ ours, contender("peer", "redis-semaphore", "redisSemaphore") ],
    metrics: [ { key: "p50", title: "p50", unit: "ns", better: "lower" } ],
    async run (each, serverOf, options) {
        const server = await serverOf("redis")
        return measure(each, { url: server.url(""), host: server.host, port: server.port, permits }, options)
    }
})

export const group = {
    name: "permits",
    title: "Semaphores (spm, Redis)",
    start: onDemand,
    scenarios: [
        { name: "free", title: "1 caller, 5 permits", ...inProcess(1) },
        { name: "full", title: "100 callers, 5 permits", ...inProcess(100) },
        { name: "pair", title: "Pair on Redis, 5 permits", ...onRedis(5, alone("pairs")) },
        { name: "handover", title: "Hand-over of the only permit between processes, on Redis", ...onRedis(1, handOver) }
    ]
}
