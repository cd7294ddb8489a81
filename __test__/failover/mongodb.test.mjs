// A replica set of MongoDB, whose primary is cut off and stays a primary.
// time limit: 900 s
// time limit of a test: 900 s
import assert from "node:assert/strict"
import { test } from "node:test"
import { onHosts } from "../support/hosts.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { mongodb } from "../support/servers.mjs"
import { assertSafe } from "./scenario.mjs"

watchLeaks()

/** The new primary then does not wait long for the silent one. */
const settings = { catchUpTimeoutMillis: 500, heartbeatIntervalMillis: 500 }

async function topology (t, net, stretch) {
    const hosts = await net.addServerHosts(3), server = await mongodb(t, { nodes: 3, hosts, settings })
    const { nodes } = server, old = await server.primary()
    return {
        url: () => `mongodb://${nodes.map(({ address }) => address)}/app`,
        ttl: 12 * stretch,
        parameters: { replicaSet: "rs" },
        prepare: async () => [ hosts[nodes.indexOf(old)] ],
        async failOver (cut) {
            await cut()
            await server.elect(nodes.filter((node) => node !== old))
            assert.equal((await old.hello()).isWritablePrimary, true)
        }
    }
}

test("a primary of MongoDB that is cut off confirms nothing", onHosts, (t) => assertSafe(t, topology))
