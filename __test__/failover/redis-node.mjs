// A Redis process on a host of its own.
import { replication } from "../support/servers/redis-topology.mjs"
import { ADMIN } from "../support/servers/redis.mjs"
import { redis } from "../support/servers.mjs"
import { eventually } from "./scenario.mjs"

/** The password by which the nodes and the Sentinels log in at each other. */
export const SECRET = "secret"

/** Resolves with a server of `redis()`, whose `host` is the address of its host. `role` is that function's option. */
export async function redisOn (t, host, role, config = []) {
    const replicating = role === "sentinel" ? [] : [ `masteruser ${ADMIN}`, `masterauth ${SECRET}`, "repl-diskless-sync-delay 0" ]
    const node = await redis(t, { host, role, secret: SECRET, config: [ `bind ${host.address}`, ...replicating, ...config ] })
    return Object.assign(node, { host: host.address })
}

export const addresses = (nodes) => nodes.map(({ host, port }) => `${host}:${port}`).join()

export const isPrimary = async (node) => (await replication(node)).role === "master"

/** Resolves when `replicas` have all that `primary` has now. */
export async function replicated (primary, replicas) {
    const written = Number((await replication(primary)).master_repl_offset)
    for (const replica of replicas)
        await eventually(async () => {
            const state = await replication(replica)
            return state.master_link_status === "up" && Number(state.slave_repl_offset) >= written
        }, "replication")
}
