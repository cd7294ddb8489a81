// Three nodes of etcd, whose leader is cut off and keeps running.
// time limit: 900 s
// time limit of a test: 900 s
import { test } from "node:test"
import { onHosts } from "../support/hosts.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { etcd } from "../support/servers.mjs"
import { electing } from "./electing.mjs"
import { assertSafe } from "./scenario.mjs"

watchLeaks()

async function topology (t, net, stretch) {
    const hosts = await net.addServerHosts(3), { nodes } = await etcd(t, { nodes: 3, hosts })
    return {
        ...await electing(nodes, hosts),
        url: () => `rpm+etcd://${nodes.map(({ port }, at) => `${hosts[at].address}:${port}`)}/`,
        ttl: 10 * stretch
    }
}

test("a deposed leader of etcd confirms no hold", onHosts, (t) => assertSafe(t, topology))
