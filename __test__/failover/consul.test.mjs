// Three servers of Consul, whose leader is cut off and keeps running.
// time limit: 900 s
// time limit of a test: 900 s
import { test } from "node:test"
import { onHosts } from "../support/hosts.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { consul } from "../support/servers.mjs"
import { electing } from "./electing.mjs"
import { assertSafe } from "./scenario.mjs"

watchLeaks()

async function topology (t, net, stretch) {
    // The manual asks for this setting if processes connect to servers.
    const hosts = await net.addServerHosts(3), { nodes } = await consul(t, { nodes: 3, hosts, config: { autopilot: { cleanup_dead_servers: false } } })
    const { leader, ...steps } = await electing(nodes, hosts)
    const agent = { near: leader, far: (leader + 1) % 3 }
    return {
        ...steps,
        url: (side) => `rpm+consul://${hosts[agent[side]].address}:${nodes[agent[side]].port}/`,
        ttl: 12 * stretch,
        // By itself, gossip would look for the failed server only every 30 s.
        rejoin: () => nodes[agent.far].admin.call("PUT", `/v1/agent/join/${nodes[leader].gossipAddress}`).catch(() => {})
    }
}

test("a deposed leader of Consul confirms no hold", onHosts, (t) => assertSafe(t, topology))
