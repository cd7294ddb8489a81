// Test hosts in network namespaces, joined by a bridge that drops real packets. Nothing changes in the machine's own network.
//
//     test("a vanished holder's lock becomes free", onHosts, async (t) => {
//         const net = await network(t)
//         const server = await redis(t, { host: net.serverHost })
//         const host = await net.addHost()
//         const child = await host.startChild(t, new URL("./contender.mjs", import.meta.url), [ server.url("foo") ])
//         ...
//         await host.vanish()
//     })
//
// All servers of a network run on one host, and listen on its 127.0.0.1. A client's host has no such address, and routes it over the
// bridge. So URLs, certificates and the addresses that servers announce stay valid, and only the two kernels' TCP is between the ends.
// The test process reaches the same URLs through inward-relay.mjs, which no fault touches.
//
// A partition between servers needs a host for each: `addServerHosts()` makes those, and their servers also listen on the host's `address`.
import { fork } from "node:child_process"
import { once } from "node:events"
import { createServer } from "node:net"
import { startChild } from "./children.mjs"
import { atEnd } from "./ending.mjs"
import { describe, provide, requiresAll } from "./install.mjs"
import { Namespace } from "./namespace.mjs"
import { whyNoNamespaces } from "./software.mjs"

/** RFC 2544 reserves these addresses for tests. Each network has the same ones. */
const SUBNET = "198.18.0"
const MOST_HOSTS = 254

class Host {
    /** Its address on the bridge. */
    address
    /** Runs programs on the host, and changes the settings of its kernel. */
    namespace
    #bridge
    /** The name of its port on the bridge, and the first part of the names of its chains and its counter. */
    #port
    #children = []

    constructor (bridge, namespace, number) {
        this.#bridge = bridge
        this.namespace = namespace
        this.#port = `host${number}`
        this.address = `${SUBNET}.${number}`
    }

    async plugIn () {
        const port = this.#port
        await this.#bridge.ip(`link add ${port} type veth peer name eth0 netns ${this.namespace.pid}`, `link set ${port} master bridge0 up`)
        await this.#bridge.nft(`add counter bridge faults ${port}`,
            ...[ "healable", "lasting" ].map((kind) => `add chain bridge faults ${port}_${kind} { type filter hook forward priority 0; }`))
        // With one segment in a packet, a loss hits what it would hit on a wire.
        await this.namespace.ip(`address add ${this.address}/24 dev eth0`, "link set eth0 gso_max_segs 1 up", "link set lo up")
        await this.namespace.set("ipv4/conf/eth0/route_localnet", 1)
        // ARP then never names 127.0.0.1 as its sender.
        await this.namespace.set("ipv4/conf/eth0/arp_announce", 2)
    }

    /** As `startChild` of children.mjs, on this host. */
    async startChild (t, script, args, { execPath = process.execPath, execArgv = [], ...options } = {}) {
        const [ program, before ] = this.namespace.command(execPath, execArgv)
        const child = await startChild(t, script, args, { ...options, execPath: program, execArgv: before })
        this.#children.push(child)
        return child
    }

    /** Drops every packet from and to the host. */
    blackHole () { return this.#drop("healable", { sent: "", received: "" }) }

    /** Drops the packets that the host sends. */
    dropSent () { return this.#drop("healable", { sent: "" }) }

    /** Drops the packets that are sent to the host. */
    dropReceived () { return this.#drop("healable", { received: "" }) }

    /** Drops the full-sized packets that are sent to the host, as a path with a wrong MTU. */
    dropLarge () { return this.#drop("healable", { received: "ip length > 1400" }) }

    /** Drops packets at random, in both directions. */
    lose (percent = 30) {
        const some = `numgen random mod 100 < ${percent}`
        return this.#drop("healable", { sent: some, received: some })
    }

    /** Drops every packet of one of its `connections()`, as a gateway that has forgotten it. Only `heal({ all: true })` ends that. */
    dropConnection ({ port, peerPort }) {
        return this.#drop("lasting", { sent: `tcp sport ${port} tcp dport ${peerPort}`, received: `tcp sport ${peerPort} tcp dport ${port}` })
    }

    /** The host loses its power: its children end, and no peer hears of that. Only `heal({ all: true })` connects it again. */
    async vanish () {
        await this.#drop("lasting", { sent: "", received: "" })
        await this.endChildren()
    }

    /** Ends black holes and losses. With `all`, also what `dropConnection()` and `vanish()` drop. */
    async heal ({ all = false } = {}) {
        await this.#bridge.nft(...[ "healable", ...all ? [ "lasting" ] : [] ].map((kind) => `flush chain bridge faults ${this.#port}_${kind}`))
    }

    /** How many packets the faults of this host have dropped so far. */
    async dropped () {
        return Number(/packets (\d+)/.exec(await this.#bridge.run("nft", [ `list counter bridge faults ${this.#port}` ]))[1])
    }

    /**
     * The host's TCP connections over the bridge, also those that their process has closed and the kernel still serves.
     * `state` is as `ss` prints it: "ESTAB", "FIN-WAIT-1". `unacknowledged` counts the bytes that the peer has not confirmed.
     *
     * @returns {Promise<{ state: string, port: number, peerPort: number, unacknowledged: number }[]>}
     */
    async connections () {
        const rows = (await this.namespace.run("ss", [ "-Htn4" ])).split("\n").filter((line) => line.includes(`${SUBNET}.`))
        const port = (address) => Number(address.split(":").at(-1))
        return rows.map((line) => line.split(/\s+/))
            .map(([ state, , queued, own, peer ]) => ({ state, port: port(own), peerPort: port(peer), unacknowledged: Number(queued) }))
    }

    async endChildren () {
        await Promise.all(this.#children.splice(0).map((child) => child.end()))
    }

    /** ARP always passes. Without it, a sender's kernel would report that the host is unreachable. */
    #drop (kind, matches) {
        const port = this.#port, sides = { sent: "iifname", received: "oifname" }
        return this.#bridge.nft(...Object.entries(matches).map(([ direction, match ]) =>
            `add rule bridge faults ${port}_${kind} ${sides[direction]} ${port} ether type ip ${match} counter name ${port} drop`))
    }
}

/** The option `host` of a private server. */
class ServerHost extends Host {
    #relay

    async plugIn () {
        await super.plugIn()
        const [ execPath, execArgv ] = this.namespace.command(process.execPath)
        const env = { ...process.env, NODE_TEST_CONTEXT: undefined, NODE_V8_COVERAGE: undefined }
        this.#relay = fork(new URL("./inward-relay.mjs", import.meta.url), { execPath, execArgv, env, detached: true })
    }

    /** Lets the test process reach a port of this host, at the same port of its own 127.0.0.1. */
    async expose (port) {
        const listener = createServer().listen({ port, host: "127.0.0.1", exclusive: true })
        await once(listener, "listening")
        await this.#tellRelay(port, listener).finally(() => listener.close())
    }

    /** Undoes `expose()`. */
    async conceal (port) {
        if (this.#relay?.connected)
            await this.#tellRelay(port)
    }

    #tellRelay (port, listener) {
        const relay = this.#relay
        return new Promise((resolve, reject) => {
            const failed = () => reject(new Error("the relay to the servers' host has ended"))
            const heard = (message) => message === `port ${port}` && resolve(void relay.off("message", heard).off("exit", failed))
            relay.setMaxListeners(0).on("message", heard).once("exit", failed).send({ port }, listener, (error) => error && failed())
        })
    }

    async endRelay () {
        if (this.#relay?.kill("SIGKILL"))
            await once(this.#relay, "exit")
    }
}

class Network {
    /** The host behind the 127.0.0.1 of all clients. Its faults hit every client. */
    serverHost
    #bridge
    #namespaces = []
    #hosts = []
    #count = 0

    async open () {
        try {
            this.#bridge = await this.#namespace()
            await this.#bridge.ip("link add bridge0 type bridge", "link set bridge0 up")
            await this.#bridge.nft("add table bridge faults", "add chain bridge faults partition { type filter hook forward priority 0; }")
            this.serverHost = await this.#plugIn(ServerHost)
            return this
        }
        catch (error) {
            await this.close()
            throw error
        }
    }

    /** Adds a host for clients. */
    async addHost () {
        const host = await this.#plugIn(Host)
        await host.namespace.ip("address delete 127.0.0.1/8 dev lo", `route add 127.0.0.1 via ${this.serverHost.address} src ${host.address}`)
        return host
    }

    /** Adds hosts for servers that clients and other servers reach at the host's `address`. */
    async addServerHosts (count) {
        const hosts = []
        while (hosts.length < count)
            hosts.push(await this.#plugIn(ServerHost))
        return hosts
    }

    /** Drops every packet between `hosts` and all other hosts, in both directions and from the same moment on. */
    async cutOff (hosts) {
        const side = `{ ${hosts.map(({ address }) => address).join(", ")} }`
        await this.#bridge.nft(`add rule bridge faults partition ip saddr ${side} ip daddr != ${side} drop`,
            `add rule bridge faults partition ip saddr != ${side} ip daddr ${side} drop`)
    }

    /** Undoes `cutOff()`, and calls `heal()` of every host. */
    async heal (options) {
        await this.#bridge.nft("flush chain bridge faults partition")
        for (const host of this.#hosts)
            await host.heal(options)
    }

    /** Ends the hosts and their children. Close the servers first. */
    async close () {
        const hosts = this.#hosts.splice(0)
        await Promise.all(hosts.map((host) => host.endChildren()))
        await Promise.all(hosts.map((host) => host.endRelay?.()))
        await Promise.all(this.#namespaces.splice(0).map((namespace) => namespace.close()))
    }

    async #plugIn (Kind) {
        const number = ++this.#count
        if (number > MOST_HOSTS)
            throw new Error(`a network has room for ${MOST_HOSTS} hosts`)
        const host = new Kind(this.#bridge, await this.#namespace(), number)
        this.#hosts.push(host)
        await host.plugIn()
        return host
    }

    async #namespace () {
        const namespace = await Namespace.make()
        this.#namespaces.push(namespace)
        return namespace
    }
}

/** Starts a network that the caller closes. */
export function startNetwork () {
    return new Network().open()
}

/** Starts a network that ends with test `t`, after the servers that the test starts later. */
export async function network (t) {
    const started = await startNetwork()
    atEnd(t, () => started.close())
    return started
}

/** Installs the tools if they are missing, and asks the kernel for each feature that the hosts use. */
async function whyNoHosts () {
    if (whyNoNamespaces() !== undefined)
        return whyNoNamespaces()
    const [ missing ] = await provide([ "nftables" ])
    if (missing && requiresAll())
        throw new Error(describe(missing))
    if (missing)
        return `needs nftables and iproute2: ${missing.reason}`
    const trial = await Namespace.make()
    try {
        await trial.ip("link add bridge0 type bridge", "link add one type veth peer name other")
        await trial.set("ipv4/conf/one/route_localnet", 1)
        await trial.nft("add table bridge trial", "add counter bridge trial lost", "add chain bridge trial passing { type filter hook forward priority 0; }",
            "add rule bridge trial passing numgen random mod 2 < 1 counter name lost drop")
    }
    catch (error) {
        return `needs a kernel with bridges, veth and nftables: ${error.stderr?.split("\n")[0] || error.message}`
    }
    finally {
        await trial.close()
    }
}

/** The options of a test that needs hosts. `skip` says why this machine cannot make them, or is false. */
export const onHosts = { skip: await whyNoHosts() ?? false }
