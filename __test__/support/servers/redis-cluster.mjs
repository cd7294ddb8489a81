// A private Redis Cluster.
import { setTimeout as sleep } from "node:timers/promises"
import { waitFor } from "../waiting.mjs"
import { ADMIN } from "./redis.mjs"
import { DETECTION, RedisTopology, eventually, holdsForAll, isUp, replication } from "./redis-topology.mjs"

const SLOTS = 16_384

const cluster = (node, ...words) => node.admin.command("CLUSTER", ...words)

/** What a node knows of each node: name, flags, primary and slots. */
async function viewOf (node) {
    const rows = (await cluster(node, "NODES")).trim().split("\n").map((line) => line.replace("myself,", "").split(" "))
    return rows.map(([ name, , flags, primary, , , , , ...slots ]) => [ name, flags, primary, slots.filter((slot) => !slot.startsWith("[")) ].join(" ")).sort()
}

class RedisCluster extends RedisTopology {
    /** When each node last won an election. */
    #elected = new Map()

    async form () {
        const { primaries = 3, replicas = 1 } = this.options
        for (let count = 0; count < primaries * (1 + replicas); count++) {
            const node = await this.startNode({ role: "cluster" },
                [ `cluster-node-timeout ${DETECTION.patient}`, "cluster-replica-validity-factor 0", "cluster-allow-replica-migration no" ])
            await cluster(node, "SET-CONFIG-EPOCH", count + 1)
            const [ first, beyond ] = [ count, count + 1 ].map((part) => Math.floor(part * SLOTS / primaries))
            if (count < primaries)
                await cluster(node, "ADDSLOTS", ...Array.from({ length: beyond - first }, (_, at) => first + at))
        }
        await this.#introduce()
        for (const [ at, node ] of this.nodes.slice(primaries).entries())
            await eventually(async () => cluster(node, "REPLICATE", await cluster(this.nodes[at % primaries], "MYID")), "a replica to know its primary")
        this.port = this.nodes[0].port
    }

    /** Makes all nodes exchange their state now. Gossip would take up to half of the node timeout. */
    async #introduce () {
        for (const node of this.nodes)
            for (const other of this.nodes.filter((each) => each !== node))
                await cluster(node, "MEET", this.host, other.port)
    }

    slot (id) {
        if (id === undefined)
            throw new TypeError("a cluster has several primaries: name the id of a lock")
        return cluster(this.nodes.find(isUp), "KEYSLOT", `${id}/lock.IPC-Mutex-rpm`)
    }

    /** The node that serves lock `id`. */
    async primary (id) {
        const slot = await this.slot(id)
        return this.agreedNode(this.nodes, async (node) => (await cluster(node, "SLOTS")).find(([ first, last ]) => first <= slot && slot <= last)[2][1])
    }

    /** The primaries that are up. */
    async primaries () {
        const nodes = this.nodes.filter(isUp)
        const states = await Promise.all(nodes.map(replication))
        return nodes.filter((_, at) => states[at].role === "master")
    }

    /** An id that the primary `node` serves. */
    async idOn (node, prefix = "lock") {
        for (let number = 0; number < 1000; number++)
            if (await this.primary(`${prefix}${number}`) === node)
                return `${prefix}${number}`
        throw new Error(`the node at port ${node.port} serves no lock`)
    }

    async failover (how, id) {
        const won = (await this.replicas(id)).flatMap((node) => this.#elected.get(node) ?? [])
        // For four node timeouts, Redis counts the votes of a node's last election again, and promotes it with an outdated epoch. No command shows this.
        if (won.length > 0) {
            await sleep(Math.max(Math.max(...won) + 4 * DETECTION.quick - performance.now(), 0))
            await this.detectFailureAfter(DETECTION.quick)
        }
        const change = await super.failover(how, id)
        this.#elected.set(change.next, performance.now())
        return change
    }

    async promote (_old, how, id) {
        const [ replica ] = await this.replicas(id)
        let tries = 0
        await eventually(async () => {
            // Primaries vote against the same node only once in two node timeouts.
            if (tries++ > 0)
                await this.detectFailureAfter(DETECTION.quick)
            // A replica that an earlier try has promoted by now refuses.
            await cluster(replica, "FAILOVER", ...how === "forced" ? [ "FORCE" ] : []).catch(() => {})
            return waitFor(async () => (await replication(replica)).role === "master", { timeout: 5000, what: "the promotion" })
        }, "CLUSTER FAILOVER")
    }

    async detectFailureAfter (ms) {
        await this.onAll("CONFIG", "SET", "cluster-node-timeout", ms)
    }

    async converge () {
        await this.#introduce()
        await eventually(async () => {
            const views = await Promise.all(this.nodes.map(viewOf))
            return views.every((view) => view.length === this.nodes.length && String(view) === String(views[0]) && !/fail|handshake/.test(view)) &&
                holdsForAll(this.nodes, async (node) => (await cluster(node, "INFO")).includes("cluster_state:ok"))
        }, "the nodes to agree")
    }

    /**
     * Begins to move the slot of lock `id` to another primary. `moveKeys(count)` moves so many keys, all by default; `finish()` moves the rest and
     * hands the slot over.
     */
    async beginMigration (id, to) {
        const slot = await this.slot(id), from = await this.primary(id), primaries = await this.primaries()
        to ??= primaries[(primaries.indexOf(from) + 1) % primaries.length]
        const target = await cluster(to, "MYID")
        await cluster(to, "SETSLOT", slot, "IMPORTING", await cluster(from, "MYID"))
        await cluster(from, "SETSLOT", slot, "MIGRATING", target)
        const moveKeys = async (count = 100_000) => {
            const keys = await cluster(from, "GETKEYSINSLOT", slot, count)
            if (keys.length > 0)
                await from.admin.command("MIGRATE", this.host, to.port, "", 0, 60_000, "AUTH2", ADMIN, this.secret, "KEYS", ...keys)
            return keys.length
        }
        const finish = async () => {
            await eventually(async () => await moveKeys() === 0, "the slot to be empty")
            for (const node of new Set([ to, from, ...primaries ]))
                await cluster(node, "SETSLOT", slot, "NODE", target)
            await eventually(async () => await this.primary(id) === to, "the slot's new owner")
        }
        return { from, to, moveKeys, finish }
    }

    /** Moves the slot of lock `id` to another primary, and resolves with `{ from, to }`. */
    async reshard (id, to) {
        const migration = await this.beginMigration(id, to)
        await migration.finish()
        return migration
    }
}

/** See servers.mjs. */
export function startRedisCluster (options = {}) {
    return new RedisCluster("redis", options).open()
}
