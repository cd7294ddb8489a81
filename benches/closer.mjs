// The CPU time of a server per request with a closer of ipc-mutex/shutdown, as a ratio to the time without one.
// The route does nothing, so a real route has a smaller share. A second server without a closer shows the noise.
//
//     node benches/closer.mjs [sets of new processes, 10 by default]
import { fork } from "node:child_process"
import { once } from "node:events"
import { createServer } from "node:http"
import { connect } from "node:net"
import { allServersCloser, serverCloser } from "../lib/adapters/shutdown/index.mjs"
import { mean, median, standardError } from "./harness/statistics.mjs"

const SETUPS = { "no closer": () => {}, "no closer, again": () => {}, "serverCloser()": serverCloser, "allServersCloser()": allServersCloser }
const CONNECTIONS = 10, REQUESTS_PER_CONNECTION = 100
const WARM_UP_ROUNDS = 10, ROUNDS = 20
const REQUEST = "GET / HTTP/1.1\r\nHost: bench\r\n\r\n"

/** Answers each message of the parent with the microseconds of CPU time so far. */
function serve (setup) {
    const server = createServer((_request, response) => response.end("done"))
    SETUPS[setup](server)
    server.listen(0, "127.0.0.1", () => process.send(server.address().port))
    process.on("disconnect", () => process.exit()).on("message", () => {
        const { user, system } = process.cpuUsage()
        process.send(user + system)
    })
}

async function start (setup) {
    const child = fork(new URL(import.meta.url), [ setup ]), [ port ] = await once(child, "message")
    return { setup, child, port, times: [] }
}

async function sendRequests (port) {
    const socket = connect(port, "127.0.0.1")
    for (let count = 0; count < REQUESTS_PER_CONNECTION; count++) {
        socket.write(REQUEST)
        await once(socket, "data")
    }
    await once(socket.end(), "close")
}

/** The server's microseconds per request in one round. */
async function measureRound ({ child, port }) {
    async function cpuTime () {
        child.send("time")
        return (await once(child, "message"))[0]
    }
    const before = await cpuTime()
    await Promise.all(Array.from({ length: CONNECTIONS }, () => sendRequests(port)))
    return (await cpuTime() - before) / (CONNECTIONS * REQUESTS_PER_CONNECTION)
}

/** The median time of each setup. The servers take turns in a rotating order, so a busy machine slows them alike. */
async function measureSet () {
    const servers = await Promise.all(Object.keys(SETUPS).map(start))
    for (let round = 0; round < WARM_UP_ROUNDS + ROUNDS; round++) {
        for (const server of servers)
            server.times.push(await measureRound(server))
        servers.push(servers.shift())
    }
    servers.forEach(({ child }) => child.disconnect())
    return Object.fromEntries(servers.map(({ setup, times }) => [ setup, median(times.slice(WARM_UP_ROUNDS)) ]))
}

async function compare (count) {
    const sets = []
    while (sets.length < count)
        sets.push(await measureSet())
    for (const setup of Object.keys(SETUPS)) {
        const ratios = sets.map((set) => set[setup] / set["no closer"]), time = mean(sets.map((set) => set[setup]))
        console.log(`${setup.padEnd(20)}${time.toFixed(1)} µs, ratio ${mean(ratios).toFixed(3)} ± ${standardError(ratios).toFixed(3)}`)
    }
}

if (process.argv[2] in SETUPS)
    serve(process.argv[2])
else
    await compare(Number(process.argv[2] ?? 10))
