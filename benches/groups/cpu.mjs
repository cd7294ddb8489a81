// What calls cost Redis and its client in CPU time, and what idle interruptible holds cost.
import { withAgents } from "../harness/agents.mjs"
import { calls } from "../harness/alone.mjs"
import { sleep } from "../harness/clock.mjs"
import { SERVER_TIME, TOTAL_TIME, withCpuTime } from "../harness/cpu-time.mjs"
import { onDemand, targetOf } from "../harness/servers.mjs"
import { median } from "../harness/statistics.mjs"

const ours = (file, name) => ({ role: "ours", label: "ipc-mutex", file, name })
const peer = (file, name) => ({ role: "peer", label: "pipelined redis-semaphore", file, name })

const locks = { contenders: [ ours("calls", "manager"), peer("calls", "pipelined") ], metrics: [ SERVER_TIME, TOTAL_TIME ] }
const reservations = { contenders: [ ours("reservations", "manager"), peer("reservations", "pipelinedMutex") ], metrics: [ TOTAL_TIME, SERVER_TIME ] }
const carts = { contenders: [ ours("patterns", "cart"), peer("patterns", "pipelinedCart") ], metrics: [ TOTAL_TIME, SERVER_TIME ], warmUp: 1500 }
const interruptible = ours("patterns", "interrupt")

const busy = (name, title, { contenders, metrics, warmUp }, where = "redis") => ({
    name, title: `${title}, 64 at once`, contenders, metrics,
    load: withCpuTime(calls({ callers: 64, slice: 40, warmUp })),
    reach: async (serverOf) => targetOf(await serverOf(where))
})

/** With this `ttl`, no hold is renewed during a round. */
const idleTarget = (server) => ({ url: server.url("", { ttl: 600, grace: 0 }) })

async function scriptsOf ({ admin }) {
    const { eval: whole = 0, evalsha = 0 } = await admin.commandCounts()
    return whole + evalsha
}

const polls = {
    name: "polls", title: "100 idle interruptible holds", rounds: 3, contenders: [ interruptible ],
    metrics: [ { key: "scripts", title: "scripts", unit: "/s", better: "lower" } ],
    async run (contender, serverOf, { milliseconds }) {
        const server = await serverOf("redis")
        return withAgents(1, contender, idleTarget(server), async (holder) => {
            await holder.call("holdIdle", { count: 100 })
            await sleep(milliseconds)
            const before = await scriptsOf(server), begun = performance.now()
            await sleep(2 * milliseconds)
            const scripts = (await scriptsOf(server) - before) / (performance.now() - begun) * 1000
            await holder.call("endIdle")
            return { scripts }
        })
    }
}

const notice = {
    name: "notice", title: "An interrupt of one of 2,000 holds of a process", rounds: 3,
    contenders: [ { ...interruptible, count: 2000 }, { ...interruptible, role: "peer", label: "ipc-mutex with 200 holds", count: 200 } ],
    metrics: [ { key: "notice", title: "median time until it is noticed", unit: "ns", better: "lower" } ],
    async run (contender, serverOf, { milliseconds }) {
        return withAgents(2, contender, idleTarget(await serverOf("redis")), async (holder, rival) => {
            const names = await holder.call("holdIdle", { count: contender.count })
            // Spread over all holds, because a process may poll them in order.
            const chosen = names.filter((_, at) => at % (names.length / 25) === 0)
            await sleep(milliseconds)
            const asked = await rival.call("interruptEach", { names: chosen }), stopped = await holder.call("endIdle")
            return { notice: median(chosen.map((name, at) => stopped.get(name) - asked[at])) }
        })
    }
}

export const group = {
    name: "cpu",
    title: "CPU time on Redis",
    start: onDemand,
    scenarios: [
        busy("lock", "A lock", locks),
        busy("evictinglock", "A lock under volatile-lru", locks, "redisEvicting"),
        busy("reserve", "A reservation", reservations),
        busy("evictingreserve", "A reservation under volatile-lru", reservations, "redisEvicting"),
        busy("cart", "A cart of 6 seats", carts),
        polls,
        notice
    ]
}
