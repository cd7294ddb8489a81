import test from "node:test"
import assert from "node:assert/strict"
import { readFileSync, readlinkSync } from "node:fs"
import { startChild } from "./children.mjs"
import { network, onHosts } from "./hosts.mjs"
import { watchLeaks } from "./leaks.mjs"
import { alive, descendants } from "./processes.mjs"
import { noLeftovers, redis, servers } from "./servers.mjs"
import { waitFor } from "./waiting.mjs"

watchLeaks()

const program = (source) => `data:text/javascript,${encodeURIComponent(source)}`

/** Sends each message to Redis as a command, on one connection, and says "answer" when data comes. */
const TALKER = program(`
    import { connect } from "node:net"
    const socket = connect(Number(process.argv[2]), "127.0.0.1", () => process.send("connected")).on("data", () => process.send("answer"))
    process.on("message", (command) => socket.write(command + "\\r\\n"))`)

async function talking (t) {
    const net = await network(t), server = await redis(t, { host: net.serverHost }), host = await net.addHost()
    const talker = async () => {
        const child = await host.startChild(t, TALKER, [ String(server.port) ])
        await child.message("connected")
        return child
    }
    const has = async (key) => await server.admin.command("EXISTS", key) === 1
    const dropsPackets = () => waitFor(async () => await host.dropped() > 0, { what: "a dropped packet" })
    return { net, server, host, talker, has, dropsPackets, child: await talker() }
}

for (const [ name, start ] of Object.entries(servers))
    test(`${name}: a client on a host takes a lock over the bridge, and the test sees the server`, onHosts, async (t) => {
        const net = await network(t), server = await start(t, { host: net.serverHost }), host = await net.addHost()
        const child = await host.startChild(t, new URL("./contender.mjs", import.meta.url), [ server.url("foo") ])
        await child.message("ready")
        await child.send({ do: "lock" })
        await child.message("held")
        assert.ok((await host.connections()).some(({ peerPort }) => peerPort === server.port))
        assert.notDeepEqual(await server.leftovers({ connections: false }), [])
        assert.ok(await server.connections() > 0)
        await child.send({ do: "close" })
        await child.success()
        await noLeftovers(server)
    })

for (const [ fault, arrives ] of [ [ "blackHole", false ], [ "dropSent", false ], [ "dropReceived", true ] ])
    test(`${fault}() keeps the answer away, and the kernel delivers it after heal()`, onHosts, async (t) => {
        const { net, host, child, has, dropsPackets } = await talking(t)
        await host[fault]()
        await child.send("SET a 1")
        await dropsPackets()
        await waitFor(async () => await has("a") === arrives)
        assert.equal(child.has("answer"), false)
        await net.heal()
        await child.message("answer")
    })

test("lose() drops some packets and passes others", onHosts, async (t) => {
    const { host, child, has } = await talking(t)
    await host.lose(5)
    await waitFor(async () => {
        await child.send(`SET a ${"x".repeat(10_000)}`)
        return await host.dropped() > 0 && await has("a")
    }, { timeout: 120_000 })
})

test("a dropped connection stays silent after heal(), and a new one works", onHosts, async (t) => {
    const { host, child, talker, has, dropsPackets } = await talking(t)
    await host.dropConnection((await host.connections())[0])
    await host.heal()
    await child.send("SET a 1")
    await dropsPackets()
    const other = await talker()
    await other.send("SET b 1")
    await other.message("answer")
    assert.deepEqual([ await has("a"), await has("b") ], [ false, true ])
})

test("the server does not hear that a host has vanished", onHosts, async (t) => {
    const { server, host, child, dropsPackets } = await talking(t)
    await host.vanish()
    await dropsPackets()
    assert.equal(child.result.signal, "SIGKILL")
    assert.equal((await server.admin.clients()).length, 1)
})

test("a killed test leaves no process in its namespaces, and no interface outside", onHosts, async (t) => {
    const interfaces = () => readFileSync("/proc/net/dev", "utf8").match(/^ *(host\d+|bridge0):/gm)
    const before = interfaces()
    const child = await startChild(t, program(`
        import { startNetwork } from "${new URL("./hosts.mjs", import.meta.url)}"
        import { startRedis } from "${new URL("./servers.mjs", import.meta.url)}"
        const net = await startNetwork(), host = await net.addHost()
        await startRedis({ host: net.serverHost })
        await host.startChild(undefined, "data:text/javascript,setInterval(() => {}, 1000)")
        process.send("ready")`))
    await child.message("ready")
    const listInside = () => descendants(child.pid).filter((pid) => readlinkSync(`/proc/${pid}/ns/net`) !== readlinkSync("/proc/self/ns/net"))
    await waitFor(() => listInside().length >= 6, { what: "the client to enter its namespace" })
    const inside = listInside()
    assert.equal(inside.length, 6, "three keepers, the relay, the server and the client")
    assert.deepEqual(interfaces(), before)
    await child.kill("SIGKILL")
    await waitFor(() => !inside.some(alive), { what: "the processes in the namespaces to end" })
})
