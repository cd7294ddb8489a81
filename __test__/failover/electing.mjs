// The failover of a store whose nodes elect their leader by themselves.
import { Inconclusive, eventually } from "./scenario.mjs"

const leaderAmong = (nodes) => eventually(() => Promise.any(nodes.map(async (node) => await node.leads() ? node : Promise.reject())), "a leader")

/** Resolves with the index of the present `leader`, and with a topology's `prepare` and `failOver`, which cut that node off. */
export async function electing (nodes, hosts) {
    const old = await leaderAmong(nodes), leader = nodes.indexOf(old)
    return {
        leader,
        prepare: async () => [ hosts[leader] ],
        async failOver (cut) {
            if (!await old.leads())
                throw new Inconclusive("the leader has changed before the cut")
            await cut()
            await leaderAmong(nodes.filter((node) => node !== old))
        }
    }
}
