// A thousand mutexes of one process on each server.
import { withAgents } from "../harness/agents.mjs"
import { TITLES, onDemand } from "../harness/servers.mjs"

const COUNT = 1000
const contenders = [ { role: "ours", label: "ipc-mutex", file: "ours", name: "ours" } ]

async function thousand (contender, server) {
    return withAgents(1, contender, { url: server.url("{id}") }, async (agent) => {
        const measured = await agent.call("thousand", { count: COUNT })
        const connections = await server.connections()
        await agent.call("thousand", { count: 0 })
        return { ...measured, connections }
    })
}

export const group = {
    name: "rpm",
    title: `${COUNT} mutexes of one process`,
    start: onDemand,
    scenarios: Object.keys(TITLES).map((name) => ({
        name, title: `${TITLES[name]}: open, then all held`, contenders, rounds: 3,
        metrics: [
            { key: "connections", title: "connections", unit: "", better: "lower" },
            { key: "open", title: "open", unit: "ms", better: "lower" },
            { key: "bytes", title: "memory of each, open", unit: "bytes", better: "lower" },
            { key: "heldBytes", title: "memory of each, held", unit: "bytes", better: "lower" }
        ],
        run: async (contender, serverOf) => thousand(contender, await serverOf(name))
    }))
}
