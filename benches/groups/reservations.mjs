// Reservations beside verrou, behind a relay that delays each direction. Also what abandoned reservations cost, on a new store and without a relay.
import { mkdtempSync, readdirSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { withAgents } from "../harness/agents.mjs"
import { calls } from "../harness/alone.mjs"
import { RATE } from "../harness/metrics.mjs"
import { TITLES, distant, onDemand, targetOf } from "../harness/servers.mjs"

const contender = (role, label, name = "manager") => ({ role, label, file: "reservations", name })
const ours = contender("ours", "ipc-mutex")
const PEERS = {
    redis: [ contender("peer", "@verrou/core", "verrouRedis"), contender("peer", "pipelined @verrou/core", "verrouPipelined") ],
    pgsql: [ contender("peer", "@verrou/core", "verrouPostgres") ]
}

const free = (where, name, title, callers) => ({
    name: `${where}${name}`, title: `${TITLES[where]} 2 ms away, ${title}`, contenders: [ ours, ...PEERS[where] ], metrics: [ RATE ], rounds: 3,
    load: calls({ callers, warmUp: 3000, slice: 40 }),
    async reach (serverOf, opened) {
        const server = await serverOf(where === "pgsql" ? "pgsqlOwned" : where)
        return { ...targetOf(server, "", await distant(server, opened)), database: server.database }
    }
})

/**
 * Each gives its URL and a function that counts the `records` of reservations, and `all` that it stores. It adds to `opened` what must be closed.
 * As after a lock, a deleted row stays in the table for ten minutes.
 */
const STORES = {
    async redis (serverOf) {
        const server = await serverOf("redis"), { admin } = server
        const count = async () => ({ records: (await admin.command("KEYS", "*:reservation")).length, all: await admin.command("DBSIZE") })
        return { url: server.url(""), count }
    },
    async table (serverOf) {
        const server = await serverOf("pgsqlOwned"), { host, port, user, database } = server, connection = { host, port, user, database }
        const count = async () => {
            const client = new (await import("pg")).default.Client(connection)
            const sql = "SELECT count(body) FILTER (WHERE key LIKE 'reservation/%')::int AS records, count(*)::int AS all FROM ipc_mutex.records"
            await client.connect()
            return (await client.query(sql).finally(() => client.end())).rows[0]
        }
        return { url: `postgres+table://${user}@${host}:${port}/${database}`, count }
    },
    lpm (_, opened) {
        const folder = mkdtempSync(join(tmpdir(), "ipc-mutex-bench-"))
        opened.push({ close: () => rmSync(folder, { recursive: true }) })
        const count = () => {
            const files = readdirSync(folder)
            return { records: files.filter((file) => file.startsWith("reservation-")).length, all: files.length }
        }
        return { url: `lpm:?dir=${encodeURIComponent(folder)}`, count }
    }
}

const BATCH = 10_000
const metric = (key, title, unit) => ({ key, title, unit, better: "lower" })

/** ipc-mutex after 100,000 reservations, beside itself after 10,000 and after none. */
const abandoned = (where, name, title, ms) => ({
    name: `${where}${name}`, title: `${where}, 100,000 abandoned reservations of ${title}`, rounds: 3,
    contenders: [ { ...ours, count: 100_000 }, { ...contender("peer", "10,000"), count: 10_000 }, { ...contender("floor", "none"), count: 0 } ],
    metrics: [
        metric("call", "time per reservation", "ns"), metric("heap", "heap", "bytes"), metric("rss", "memory", "bytes"),
        metric("records", "records left", ""), metric("all", "all keys, rows or files", ""), metric("lock", "a lock", "ns"), metric("query", "query()", "ns")
    ],
    async run (each) {
        const servers = await onDemand(), opened = [ { close: servers.stop } ]
        try {
            const { url, count } = await STORES[where](servers.target, opened)
            return await withAgents(1, each, { url }, async (agent) => {
                await agent.call("prepareCalls", { warmUp: 1000 })
                let time = 0
                for (let made = 0; made < each.count; made += BATCH)
                    time += await agent.call("abandon", { count: BATCH, ms })
                return { call: each.count > 0 ? time / each.count : undefined, ...await agent.call("aftermath"), ...await count() }
            })
        }
        finally {
            await Promise.all(opened.map((part) => part.close()))
        }
    }
})

export const group = {
    name: "reservations",
    title: "Reservations",
    start: onDemand,
    scenarios: [
        ...Object.keys(PEERS).flatMap((where) => [ free(where, "free", "one at a time", 1), free(where, "64", "64 at once", 64) ]),
        ...Object.keys(STORES).flatMap((where) => [ abandoned(where, "ended", "100 ms", 100), abandoned(where, "live", "an hour", 3_600_000) ])
    ]
}
