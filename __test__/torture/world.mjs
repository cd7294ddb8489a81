// The processes of a torture: a server, clients that each reach it through a proxy of their own, and what became of them.
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { execFileSync } from "node:child_process"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { VOLATILE } from "../redis/evicting.mjs"
import { startChild, waitFor } from "../support/children.mjs"
import { History, now } from "../support/history.mjs"
import { descendants } from "../support/processes.mjs"
import { startProxy } from "../support/proxy.mjs"
import { startKubernetes } from "../support/servers/kubernetes.mjs"
import { startMongodb } from "../support/servers/mongodb.mjs"
import { reshard, startShardingProxy } from "../support/sharding-proxy.mjs"
import { announceProxies } from "./announced.mjs"
import { Bystander } from "./bystander.mjs"
import { mayStay } from "./leftovers.mjs"
import {
    noLeftovers, startConsul, startEtcd, startMysql, startPgBouncer, startPostgres, startRedis, startRedisCluster, startRedisSentinel
} from "../support/servers.mjs"

/** How each server is started, and the time to live that its locks have (seconds). */
const TARGETS = {
    redis: {
        start: ({ volatile, ...options } = {}) =>
            startRedis({ persistent: true, config: [ "appendfsync always", ...volatile ? VOLATILE.config : [] ], ...options }),
        ttl: 2
    },
    sentinel: { start: () => startRedisSentinel(), ttl: 3, isTopology: true },
    cluster: { start: () => startRedisCluster(), ttl: 3, isTopology: true },
    pgsql: { start: (options) => startPostgres({ replicated: true, database: "postgres", marks: true, ...options }), ttl: 3 },
    pgbouncer: { start: (options) => startPostgres({ database: "postgres", marks: true, ...options }), ttl: 3 },
    table: {
        start: (options) =>
            startPostgres({ replicated: true, database: "postgres", mayCreate: true, config: [ "wal_retrieve_retry_interval = 100" ], ...options }),
        ttl: 3
    },
    mysql: { start: startMysql, ttl: 3 },
    // A hold can outlast an election, as with the defaults of 30 s and 10 s.
    mongodb: {
        start: () => startMongodb({ nodes: 3, electionTimeout: 2000, settings: { heartbeatIntervalMillis: 500, catchUpTimeoutMillis: 1000 } }),
        ttl: 6, isTopology: true
    },
    kubernetes: { start: startKubernetes, ttl: 4 },
    etcd: { start: (options) => startEtcd({ nodes: 3, ...options }), ttl: 4 },
    // A node that is stopped stays a member.
    consul: { start: (options) => startConsul({ config: { autopilot: { cleanup_dead_servers: false } }, ...options }), ttl: 10 },
    spm: { ttl: 1 },
    mpm: { ttl: 1 },
    lpm: { ttl: 1 }
}

/** Those whose locks reach no further than what one client starts. */
const WITHIN_ONE = [ "spm", "mpm" ]

export const targets = Object.keys(TARGETS)

/** The server's own disk where that is to be full, in megabytes: etcd reserves 64 for each of three nodes, twice. */
const DISK = 512

const LOCKS = 3, CLIENTS = 4, FLOWS = 3
const IDS = Array.from({ length: LOCKS }, (_, at) => `torture${at}`)

/** How long after the decision to kill it a process may still begin to write, in nanoseconds; later, it is another one with the same number. */
const DEATH = 5_000_000_000n

export class World {
    clients = []
    /** The process ids of the clients that the present fault has chosen. */
    touched = []
    /** Process ids of clients that were killed, with the moment. */
    gone = []
    /** Whether a connection that is open at the end is a fault. */
    judgesConnections = true
    /** What the world has counted itself. */
    counts = {}
    #proxies = []
    #started = 0

    #register
    #bystander
    /** Between a pooler and the primary, as a virtual address is. */
    #primary

    /** @param {{ longest: number, isCalm: boolean, timed: boolean, long: number }} options see torture.mjs; whether there are no faults */
    constructor (target, seed, { longest, isCalm, timed, long, held, jumps, fails, divides, elects, fills, tls, beside, hostList, volatile }) {
        this.beside = beside
        this.hostList = hostList
        this.jumps = jumps
        /** Whether the server has replicas of its own, and tells clients where to connect. */
        this.isTopology = TARGETS[target].isTopology ?? false
        this.fails = fails && !this.isTopology
        this.options = { tls, volatile, isDivisible: divides, disk: fills && DISK, ...elects && { nodes: 3 } }
        this.held = held
        this.long = long
        this.longest = longest
        this.isCalm = isCalm
        this.timed = timed
        this.target = target
        this.seed = seed
        this.ttl = TARGETS[target].ttl
        this.folder = mkdtempSync(join(tmpdir(), "imt-torture-"))
    }

    async open () {
        const { start } = TARGETS[this.target]
        if (start !== undefined)
            this.server = await start({ ...this.options, env: this.jumps ? this.#ownClock() : undefined })
        if (this.target === "pgbouncer") {
            // By default the pooler waits 15 s for a server that has restarted.
            const config = [ "default_pool_size = 12", "server_login_retry = 1" ]
            this.pooler = await startPgBouncer(this.server, { config, parameters: { pooler: "transaction", max_connections: 4 + this.held } })
        }
        if (this.target === "table") {
            const { user, database } = this.server
            const { host } = this.options, config = [ "server_login_retry = 0", `admin_users = ${user}` ]
            this.#primary = host ? undefined : await startProxy(this.server)
            this.pooler = await startPgBouncer({ user, database, port: (this.#primary ?? this.server).port }, { config, host })
        }
        if (this.fails) {
            this.replica = await start({ volatile: this.options.volatile })
            await this.replica.follow(this.server)
        }
        this.#register = await startChild(undefined, new URL("./register.mjs", import.meta.url), [ join(this.folder, "register"), this.#accesses ],
            { fairShare: true })
        await this.#register.message("listens")
        // It keeps to one server, and has no TLS.
        if (this.server !== undefined && !this.fails && !this.isTopology && !this.options.tls)
            this.#bystander = new Bystander(this.target, this.server)
        for (let each = 0; each < (WITHIN_ONE.includes(this.target) ? 1 : CLIENTS); each++)
            await this.startClient()
    }

    /** Gives the server a clock that `setClock` moves. */
    #ownClock () {
        const library = join(this.folder, "clock.so")
        execFileSync("cc", [ "-shared", "-fPIC", "-O2", "-o", library, fileURLToPath(new URL("./clock.c", import.meta.url)) ])
        this.setClock(0)
        return { LD_PRELOAD: library, CLOCK: join(this.folder, "clock") }
    }

    /** How many seconds the server's time of day is ahead of ours. */
    setClock (ahead) {
        this.ahead = ahead
        const file = join(this.folder, "clock")
        // The server has mapped the file: it must stay the same one, and never be empty.
        writeFileSync(file, new Uint8Array(Int32Array.of(ahead).buffer), { flag: existsSync(file) ? "r+" : "w" })
    }

    /** The replica is the primary for all from now on, and had heard nothing for `lag` milliseconds. */
    async failOver (lag) {
        const { server: old, replica: next } = this
        await next.promote(lag)
        this.server = next
        this.replica = old
        this.#primary?.turnTo(next.port)
        for (const proxy of this.#proxies.filter((_, number) => this.#frontOf(number) === next).flat())
            proxy.turnTo(next.port)
        await old.follow(next)
    }

    /** The same as an operator does it, without losing anything; connections to the old primary stay for half of the clients. */
    async handOver () {
        const { server: old, replica: next } = this
        await old.admin.command("FAILOVER", "TO", "127.0.0.1", String(next.port))
        await waitFor(async () => (await next.admin.command("INFO", "replication")).includes("role:master"), { what: "the failover" })
        Object.assign(this, { server: next, replica: old })
        this.#proxies.flat().forEach((proxy, at) => proxy.turnTo(next.port, { keep: at % 2 === 0 }))
        await waitFor(async () => (await old.admin.command("INFO", "replication")).includes("master_link_status:up"), { what: "the new replica" })
    }

    /** During `work`, all clients reach Redis through a proxy with two shards. The keys move to their shards and back, so nothing is lost. */
    async behindShards (work) {
        const turnTo = async (port, shards) => {
            const proxies = this.clients.flatMap(({ number }) => this.#proxies[number])
            await Promise.all(proxies.map((proxy) => proxy.refuse()))
            proxies.forEach((proxy) => proxy.turnTo(port))
            await reshard(this.server, shards)
            await Promise.all(proxies.map((proxy) => proxy.pass()))
        }
        const sharding = await startShardingProxy(this.server)
        try {
            await turnTo(sharding.port, 2)
            await work()
            await turnTo(this.server.port, 1)
        }
        finally {
            sharding.close()
        }
    }

    get #accesses () {
        return join(this.folder, "accesses")
    }

    /** Starts one more client. */
    async startClient () {
        const number = this.#started++
        const urls = await this.#urls(number)
        const seed = this.seed + 1009 * number
        const settings = { target: this.target, urls, flows: FLOWS, seed, history: join(this.folder, "history"), register: join(this.folder, "register"),
            ttl: this.ttl, threads: number % 2 === 0, isCalm: this.isCalm, timed: this.timed, long: this.long, held: this.held,
            bookings: this.#bookings(number) }
        const program = this.target === "mpm" ? "./cluster.mjs" : "./client.mjs"
        // Of each four clients, one with a worker thread and one without use the other release.
        const env = { TORTURE_RELEASE: this.beside !== undefined && number % 4 >= 2 ? this.beside : "" }
        const client = await this.launch(new URL(program, import.meta.url), [ JSON.stringify(settings) ], { env, fairShare: true })
        client.number = number
        this.clients.push(client)
        return client
    }

    /** Starts the process of a client. */
    launch (program, args, options) {
        return startChild(undefined, program, args, options)
    }

    /** See booker.mjs. Advisory locks have the reservations of the target `table`. Those of spm: and mpm: end with their client. */
    #bookings (number) {
        const prefix = WITHIN_ONE.includes(this.target) ? `booked${number}-` : "booked"
        return [ "pgsql", "pgbouncer" ].includes(this.target) ? undefined : { prefix, mailbox: join(this.folder, "passed") }
    }

    /** Beside a pooler, every fourth client connects directly. */
    #frontOf (number) {
        return number % 4 === 3 ? this.server : this.pooler ?? this.server
    }

    async #urls (number) {
        if (this.target === "lpm")
            return IDS.map((id) => `lpm:${id}?dir=${encodeURIComponent(this.folder)}`)
        if (this.server === undefined)
            return IDS.map((id) => `${this.target}:${id}`)
        const front = this.#frontOf(number)
        const all = [ front.address().port ].flat()
        // A client of Consul talks to one agent.
        const ports = this.target === "consul" ? [ all[number % all.length] ] : all
        const where = await this.portsFor(number, this.hostList ? [ ...ports, ...ports ] : ports)
        return IDS.map((id) => this.urlAt(front, id, { ttl: this.ttl, connect_timeout: 3 }, where.length > 1 ? { port: where } : where[0]))
    }

    /** The URL of a lock at the server or its pooler. */
    urlAt (front, ...args) {
        const url = front.url(...args)
        return this.target === "table" ? url.replace("://", "+table://") : url
    }

    /** The ports at which a client reaches these ports of the server. */
    async portsFor (number, ports) {
        const reachable = this.isTopology ? this.server.clientPorts : ports
        const proxies = await Promise.all(reachable.map((port) => startProxy(port)))
        if (this.isTopology)
            announceProxies(reachable, proxies)
        this.#proxies[number] = proxies
        return ports.map((port, at) => proxies[this.isTopology ? reachable.indexOf(port) : at].port)
    }

    someClient (random) {
        const client = this.clients[Math.floor(random() * this.clients.length)]
        this.touched.push(client.pid)
        return client
    }

    someLock (random) {
        return IDS[Math.floor(random() * IDS.length)]
    }

    someProxy (random) {
        const proxies = this.#proxies[this.someClient(random).number]
        return proxies[Math.floor(random() * proxies.length)]
    }

    async leader () {
        for (const node of this.server.nodes)
            if (await node.leads().catch(() => false))
                return node
        return this.server.nodes[0]
    }

    async kill (client, end = () => client.end()) {
        this.clients.splice(this.clients.indexOf(client), 1)
        const at = now()
        this.gone.push(...[ client.pid, ...descendants(client.pid) ].map((pid) => ({ pid, at })))
        await end()
        for (const proxy of this.#proxies[client.number] ?? [])
            await proxy.close()
    }

    /** All clients finish what they do and leave. Returns those that did not. */
    async finish () {
        const stuck = []
        await Promise.all(this.clients.map(async (client) => {
            await client.message("listening").catch(() => {})
            await client.send("stop").catch(() => {})
            const { code, signal } = await client.exit({ timeout: 120_000 }).catch(() => ({}))
            if (code !== 0)
                stuck.push(`client ${client.pid} ended with ${code ?? signal ?? "nothing"}: ${client.stderr.slice(-2000)}`)
        }))
        await this.#bystander?.stop()
        await this.replica?.close()
        const dead = new Set(this.gone.map(({ pid }) => pid)), ignore = { test: (trace) => mayStay(trace, dead) }
        if (this.server !== undefined && stuck.length === 0)
            await noLeftovers(this.server, { timeout: (this.ttl * 3 + 30) * 1000, connections: this.judgesConnections && !this.pooler, ignore })
                .catch((error) => stuck.push(error.message))
        return stuck
    }

    /** What the clients have written, histories and log lines, and what the register and the bystander have. */
    read () {
        const histories = [], lines = []
        const accesses = readFileSync(this.#accesses, "utf8").split("\n").filter(Boolean).map((line) => JSON.parse(line))
        for (const file of readdirSync(this.folder).filter((name) => name.startsWith("history"))) {
            const path = join(this.folder, file)
            if (file.endsWith(".log"))
                lines.push(...readFileSync(path, "utf8").split("\n").filter(Boolean).map((line) => ({ file, ...JSON.parse(line) })))
            else
                histories.push(History.read(path))
        }
        // A process that was killed held nothing that it could still use. It may have written between the decision and its death.
        const lives = new Map()
        for (const history of histories)
            for (const { owner, at } of history.events())
                lives.set(owner, { first: lives.get(owner)?.first ?? at, last: at })
        const killed = new History()
        for (const { pid, at } of [ ...this.gone, ...lines.filter(({ kind }) => kind === "gone") ])
            for (const [ owner, { first, last } ] of lives)
                if (parseInt(owner) === pid && first < BigInt(at) + DEATH)
                    killed.gone(owner, { at: last >= BigInt(at) ? last + 1n : BigInt(at) })
        return { histories: [ ...histories, killed ], lines, accesses, calls: this.#bystander?.calls ?? [] }
    }

    async close ({ keep = false } = {}) {
        for (const client of this.clients)
            await client.end()
        await this.#register?.end()
        for (const proxy of this.#proxies.flat())
            await proxy?.close()
        await this.pooler?.close()
        await this.#primary?.close()
        await this.server?.close()
        if (!keep && existsSync(this.folder))
            rmSync(this.folder, { recursive: true })
    }
}

export { waitFor }
