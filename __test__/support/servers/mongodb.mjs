// A private MongoDB: a standalone server, a replica set, or a set behind mongos.
import { randomBytes } from "node:crypto"
import { mkdir, readFile, writeFile } from "node:fs/promises"
import { dirname, join } from "node:path"
import { ensureServers } from "../install.mjs"
import { waitFor } from "../waiting.mjs"
import { MongoNode } from "./mongodb-node.mjs"
import { Server, serverCertificate, tlsFiles } from "./server.mjs"

export const COLLECTION = "ipc_mutex_records"
const SET = "rs"
/** Milliseconds. No slow machine causes an election. */
const NO_ELECTION = 3_600_000
/** On a test host, each process has a group of its own, by which the packet filter knows its sockets. */
const FIRST_GROUP = 60_000
const FLAGS = [ "enableTestCommands=1", "diagnosticDataCollectionEnabled=false", "scramSHA256IterationCount=5000" ].map((each) => `--setParameter=${each}`)
/** By default, the journal takes 300 MB, and a shutdown waits 15 s for clients. */
const SMALL_AND_QUICK = [ "--wiredTigerCacheSizeGB=0.25", "--wiredTigerEngineConfigString=log=(prealloc=false,file_max=10MB)",
    "--setParameter=shutdownTimeoutMillisForSignaledShutdown=0" ]

const eventually = (condition, what) => waitFor(condition, { timeout: 180_000, every: 100, what })

class MongoServer extends Server {
    database = "app"
    /** The processes of mongod. */
    nodes = []
    /** The process of mongos, if there is one. */
    router
    admin = new MongoAdmin(this)
    #isolated
    #isFounded = false

    get #isSet () { return this.options.nodes !== undefined || this.options.mongos === true }
    get #reachable () { return this.nodes.filter((node) => node.isUp && node !== this.#isolated) }

    async prepare () {
        const { nodes: count = 1, mongos, host, config = [] } = this.options, { mongod } = await ensureServers([ "mongodb" ])
        const { flags, ...access } = await this.#security()
        const add = async (command, own) => {
            const number = this.daemons.length, folder = join(this.folder, String(number)), account = host && { uid: 0, gid: FIRST_GROUP + number }
            await mkdir(folder)
            const how = { command, args: [ ...FLAGS, ...flags, ...own ], folder, log: join(folder, "log"), account }
            this.daemons.push(new MongoNode({ host: this.addressOf(number), port: await this.takePort(number) }, how, access))
            return this.daemons.at(-1)
        }
        const role = [ ...this.#isSet ? [ `--replSet=${SET}`, "--oplogSize=64" ] : [], ...mongos ? [ "--configsvr" ] : [] ]
        this.nodes = []
        this.#isFounded = false
        while (this.nodes.length < count)
            this.nodes.push(await add(mongod, [ "--dbpath=.", ...SMALL_AND_QUICK, ...role, ...config ]))
        if (mongos)
            this.router = await add(join(dirname(mongod), "mongos"), [ `--configdb=${SET}/${this.nodes.map(({ address }) => address)}` ])
        this.clientPorts = (mongos ? [ this.router ] : this.nodes).map(({ port }) => port)
        this.port = this.clientPorts[0]
    }

    async #security () {
        const { tls, clientCert } = this.options, security = { flags: [] }
        const stored = async (name, content) => {
            await writeFile(join(this.folder, name), content, { mode: 0o600 })
            return join(this.folder, name)
        }
        const joined = async ({ crt, key }) => Buffer.concat([ await readFile(crt), await readFile(key) ])
        if (this.password !== undefined) {
            this.user ??= "tester"
            security.key = randomBytes(12).toString("hex")
            security.flags.push(`--keyFile=${await stored("key", security.key)}`)
        }
        if (tls) {
            const client = await joined(tlsFiles), own = await stored("server.pem", await joined(serverCertificate(tls)))
            /** The client's certificate and key in one file, for `tlsCertificateKeyFile`. */
            this.clientPem = await stored("client.pem", client)
            security.tls = { cert: client, key: client, rejectUnauthorized: false }
            security.flags.push("--tlsMode=requireTLS", `--tlsCertificateKeyFile=${own}`, `--tlsCAFile=${tlsFiles.ca}`,
                ...clientCert ? [] : [ "--tlsAllowConnectionsWithoutCertificates" ])
        }
        return security
    }

    /** Starts or resumes every process, and resolves when there is a primary that all other members follow. */
    async start () {
        const bringBack = (node) => node.running ? node.resume() : node.start()
        await Promise.all(this.nodes.map(bringBack))
        if (this.#isSet) {
            if (!this.#isFounded)
                await this.#found()
            await eventually(async () => {
                const primary = await this.elect()
                await primary.command({ appendOplogNote: 1, data: { all: "follow" }, writeConcern: { w: this.nodes.length, wtimeout: 2000 } })
                const { members } = await primary.command({ replSetGetStatus: 1 }), hellos = await Promise.all(this.nodes.map((node) => node.hello()))
                // A member may copy the primary's writes before a heartbeat has told it who the primary is.
                return members.every(({ self, stateStr }) => self || stateStr === "SECONDARY") && hellos.every((hello) => hello.primary === primary.address)
            }, "all members to follow a primary")
        }
        if (this.router !== undefined)
            await bringBack(this.router)
    }

    async #found () {
        const { electionTimeout = NO_ELECTION, settings, mongos = false } = this.options
        await this.nodes[0].command({ replSetInitiate: {
            _id: SET, configsvr: mongos, members: this.nodes.map(({ address }, _id) => ({ _id, host: address })),
            settings: { electionTimeoutMillis: electionTimeout, ...settings }
        } })
        this.#isFounded = true
    }

    async populate () {
        // The set that has the cluster's configuration is also its one shard.
        if (this.router !== undefined)
            await eventually(() => this.router.command({ transitionFromDedicatedConfigServer: 1 }), "a shard")
        if (this.password !== undefined)
            await this.admin.command({ createUser: this.user, pwd: this.password, roles: [ "readWrite" ] })
    }

    /** Resolves with the primary, as soon as there is one that is neither paused nor isolated. */
    primary () {
        return eventually(async () => {
            const nodes = this.#reachable, hellos = await Promise.all(nodes.map((node) => node.hello()))
            return nodes.find((_, at) => hellos[at].isWritablePrimary)
        }, "a primary")
    }

    /** As `primary()`, but calls an election if there is none. `among` limits it to one side of a partition. */
    elect (among) {
        let turn = 0
        return eventually(async () => {
            const nodes = among ?? this.#reachable, hellos = await Promise.all(nodes.map((node) => node.hello()))
            // The winner names itself before it takes writes.
            if (!hellos.some(({ primary }, at) => primary === nodes[at].address))
                await nodes[turn++ % nodes.length].command({ replSetStepUp: 1 })
            return nodes.find((_, at) => hellos[at].isWritablePrimary)
        }, "an election")
    }

    /** The primary hands over, as before maintenance. Resolves with the next one. */
    async stepDown () {
        const old = await this.primary()
        await eventually(async () => !(await old.hello()).isWritablePrimary || await old.command({ replSetStepDown: 600 }), "a step-down")
        const next = await this.elect()
        await old.command({ replSetFreeze: 0 })
        return next
    }

    /** Drops all packets between `node` and both the other members and the test process. Clients on test hosts still reach it. Needs the option `host`. */
    async isolate (node) {
        const matches = [ `tcp sport ${node.port}`, `tcp dport ${node.port}`, `meta skgid ${node.how.account.gid}` ]
        await this.options.host.namespace.nft("add table ip members", "add chain ip members sent { type filter hook output priority 0; }",
            // A packet that is dropped on its way out is an error for its sender, not a loss.
            ...matches.map((match) => `add rule ip members sent oifname lo ${match} meta mark set 1`),
            "add chain ip members received { type filter hook input priority 0; }", "add rule ip members received meta mark 1 drop")
        this.#isolated = node
    }

    /** Undoes `isolate()`, and resolves as `start()` does. */
    async reunite () {
        await this.options.host.namespace.nft("delete table ip members")
        this.#isolated = undefined
        await this.start()
    }

    address () {
        return { ...super.address(), port: this.clientPorts, database: this.database }
    }

    /** The URL that an application gives to mongoose. The arguments are those of `url()`. */
    uri (params, where) {
        const { tls, clientCert } = this.options
        const standard = {
            replicaSet: this.#isSet && this.router === undefined ? SET : undefined, ca: undefined, crt: undefined, key: undefined,
            tlsCAFile: tls ? tlsFiles.ca : undefined, tlsCertificateKeyFile: clientCert ? this.clientPem : undefined
        }
        return this.url("", { ...standard, ...params }, where).replace("rpm+", "").replace(/(?<=\/\/[^/]+\/[^/]+)\//, "")
    }
}

class MongoAdmin {
    #server

    constructor (server) {
        this.#server = server
    }

    /** Runs a command at mongos or the primary. */
    async command (document, database = this.#server.database) {
        return await (this.#server.router ?? await this.#server.primary()).command(document, database)
    }

    /** The documents of the locks' collection, in the order of their ids. */
    async documents (filter = {}, database) {
        return (await this.command({ find: COLLECTION, filter, sort: { _id: 1 }, batchSize: 1_000_000 }, database)).cursor.firstBatch
    }

    /** The live records: `{ space, id, body }`. */
    async records () {
        return (await this.documents({ body: { $exists: true } })).map(({ _id, space, body }) => ({ space, id: _id.slice(space.length + 1), body }))
    }

    /** Marks stay for good, and the heartbeat of a dead process until a sweep. */
    async traces () {
        return (await this.records()).filter(({ space }) => space === "lock").map(({ id, body }) => `lock ${id}: ${body}`)
    }

    disconnect () {
        for (const node of this.#server.daemons)
            node.disconnect()
    }
}

/** See servers.mjs. */
export function startMongodb (options = {}) {
    return new MongoServer("mongodb", options).open()
}
