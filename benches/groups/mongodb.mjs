// Free locks on MongoDB, behind a relay that delays each direction. The peer writes with the concern that ipc-mutex uses there.
import { startMongodb } from "../../__test__/support/servers.mjs"
import { calls } from "../harness/alone.mjs"
import { RATE } from "../harness/metrics.mjs"
import { distant, onDemandOf } from "../harness/servers.mjs"

const contenders = [
    { role: "ours", label: "ipc-mutex", file: "mongodb", name: "manager" },
    { role: "peer", label: "mongo-locks", file: "mongodb", name: "mongoLocks" }
]

const SETUPS = {
    standalone: { title: "standalone", options: {}, w: 1 },
    set: { title: "a set of three", options: { nodes: 3 }, w: "majority" }
}

const scenario = (setup, name, title, load) => ({
    name: `${setup}${name}`, title: `MongoDB 2 ms away, ${SETUPS[setup].title}, ${title}`, contenders, metrics: [ RATE ], load, rounds: 3,
    async reach (serverOf, opened) {
        const server = await serverOf(setup), relay = await distant(await server.primary(), opened)
        // Without directConnection, a client learns the primary's own address and bypasses the relay.
        return { url: server.uri({ directConnection: true, w: SETUPS[setup].w, journal: true }, relay.port), pids: server.pids }
    }
})

export const group = {
    name: "mongodb",
    title: "MongoDB (2 to 3 ms per round trip)",
    start: () => onDemandOf((setup) => startMongodb(SETUPS[setup].options)),
    scenarios: Object.keys(SETUPS).flatMap((setup) => [
        scenario(setup, "free", "one free name", calls({ names: 1, warmUp: 20, slice: 60 })),
        scenario(setup, "many", "64 calls at once", calls({ callers: 64, warmUp: 1000, slice: 150 }))
    ])
}
