// Interrupts, coalesced calls and carts of seats, on a Redis of the same machine.
import { calls } from "../harness/alone.mjs"
import { takeOver } from "../harness/handover.mjs"
import { LATENCY, RATE } from "../harness/metrics.mjs"
import { startAgedRedis, targetOf } from "../harness/servers.mjs"

const contender = (role, label, name) => ({ role, label, file: "patterns", name })
const ours = (name) => contender("ours", "ipc-mutex", name)

const interrupts = [ ours("interrupt"), contender("peer", "redis-semaphore and pub/sub", "publishedInterrupt") ]
const coalesced = [ ours("coalesce"), contender("peer", "redis-semaphore and a map", "mapOfPromises") ]
const carts = [ ours("cart"), contender("peer", "redis-semaphore", "cartOfMutexes"), contender("peer", "Lua", "cartInLua") ]

const rate = (name, title, contenders, load) => ({ name, title, contenders, metrics: [ RATE ], load: calls({ warmUp: 2000, ...load }) })

export const group = {
    name: "patterns",
    title: "Interrupts, coalesced calls and carts",
    async start () {
        const server = await startAgedRedis()
        return { target: targetOf(server), stop: () => server.close() }
    },
    scenarios: [
        // The proof of exclusion needs two calls that both run. `takeover` checks it instead.
        rate("interrupt", "`interrupt: true` on a free lock", interrupts, { isExclusive: false }),
        { name: "takeover", title: "`interrupt: true` stops another process", contenders: interrupts, metrics: LATENCY.slice(0, 1), load: takeOver },
        rate("coalesce1", "`coalesce: true`, one caller", coalesced, { warmUp: 100_000 }),
        rate("coalesce100", "`coalesce: true`, 100 callers on one name", coalesced, { callers: 100, warmUp: 100_000 }),
        rate("cart", "A cart of 6 seats and its release", carts, { warmUp: 1000 })
    ]
}
