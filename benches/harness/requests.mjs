// Loads of HTTP requests to the service of workloads/route.mjs. See `Load` in slices.mjs.
import { once } from "node:events"
import { connect } from "node:net"
import { rate } from "./alone.mjs"
import { now } from "./clock.mjs"
import { countConnections } from "./connections.mjs"
import { fromAll } from "./contended.mjs"
import { percentile } from "./statistics.mjs"

const RECORDS = 10_000, CLIENTS = 32
/** The warm-up has so many steps of so many requests, over all processes of a contender. V8 still compiles after 20,000 requests. */
const WARM_UPS = 48, STEP = 500

/** The client of node:http would take as much processor time as the service. */
async function post (socket, path) {
    if (socket.destroyed)
        throw socket.errored
    socket.write(`POST ${path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n`)
    let reply = ""
    while (!reply.endsWith("}"))
        reply += (await once(socket, "data"))[0]
    if (!reply.startsWith("HTTP/1.1 200"))
        throw new Error(`${path} failed: ${reply}`)
}

function connectTo (port) {
    const socket = connect({ host: "127.0.0.1", port, noDelay: true }).setEncoding("latin1")
    // post() reports the error.
    return socket.on("end", () => socket.destroy(new Error("the service has ended"))).on("error", () => {})
}

/** Starts the service in each agent, on one new table. */
async function startService (agents, { label, excludes = true }, target) {
    const table = `records_${agents[0].pid}`, sql = (text) => agents[0].call("sql", { text })
    const ports = await fromAll(agents, "serve", { table })
    await sql(`CREATE TABLE ${table} (id int PRIMARY KEY, count int) WITH (fillfactor = 50, autovacuum_enabled = off)`)
    await sql(`INSERT INTO ${table} SELECT generate_series(0, ${RECORDS - 1}), 0`)
    const sockets = Array.from({ length: CLIENTS }, (_, at) => connectTo(ports[at % ports.length]))
    let sent = 0

    /** Each client sends one request after the other, by default for the next record. `loaded` covers the time until the first client stops. */
    async function sendWhile (clients, goesOn, path = () => `/add/${sent % RECORDS}`) {
        const begun = now(), before = sent
        let answered = 0, loaded
        await Promise.all(sockets.slice(0, clients).map(async (socket) => {
            do {
                sent++
                await post(socket, path())
                answered++
            } while (goesOn(now() - begun, sent - before))
            loaded ??= { count: answered, nanoseconds: now() - begun }
        }))
        return { count: answered, nanoseconds: now() - begun, loaded }
    }

    /** Fails if an update was lost. */
    async function finish () {
        sockets.forEach((socket) => socket.destroy())
        const [ { sum } ] = await sql(`SELECT sum(count)::int FROM ${table}`)
        await sql(`DROP TABLE ${table}`)
        if (excludes && sum !== sent)
            throw new Error(`${label} lost ${sent - sum} of ${sent} updates`)
    }

    return {
        finish,
        send: (clients, milliseconds, path) => sendWhile(clients, (nanoseconds) => nanoseconds < milliseconds * 1e6, path),
        warmUp: (clients, path) => sendWhile(clients, (_, count) => count < STEP, path),
        // The locks have their own relay, so this leaves out the pool of the UPDATE.
        connections: () => target.port && countConnections(agents.map(({ pid }) => pid), target.port)
    }
}

/** As `rate()`, but each `take()` ends a round and returns its requests per second. */
function rateByRound (work) {
    let round = rate(work)
    return {
        slice: () => round.slice(),
        take () {
            const { perSecond } = round.values()
            round = rate(work)
            return perSecond
        }
    }
}

/** No request waits for a lock. Each slice has first one client, then all. */
export const freeRecords = {
    slices: 8, warmUps: WARM_UPS,
    async start (agents, contender, target) {
        const { send, warmUp, connections, finish } = await startService(agents, contender, target)
        const one = rateByRound(() => send(1, 70)), many = rateByRound(() => send(CLIENTS, 100))
        let steps = 0, connected
        return {
            // Lone calls run other code than calls that share a round trip.
            warmUp: () => warmUp(++steps % 10 === 5 ? 1 : CLIENTS),
            async slice () {
                // The first request finds the CPU's caches filled by the other contenders, and is not timed.
                const count = (await send(1, 0)).count + await one.slice() + await many.slice()
                connected = connections()
                return count
            },
            values: async () => ({ one: one.take(), many: many.take(), connections: connected, roundTrip: await agents[0].call("roundTrip") }),
            async finish () {
                // A single UPDATE is atomic, so only these requests can show that a lock does not exclude.
                await send(4, 20, () => "/rewrite/0")
                await finish()
            }
        }
    }
}

/** Each request reads and writes one of a few records, chosen at random. */
export const busyRecords = ({ processes, clients, records }) => ({
    // A contended request takes several times as long.
    processes, slices: 3, warmUps: WARM_UPS / 3,
    async start (agents, contender, target) {
        const { send, warmUp, connections, finish } = await startService(agents, contender, target)
        const path = () => `/rewrite/${Math.floor(Math.random() * records)}`
        let latest
        // While the last requests of a slice end, a peer that polls is mostly asleep. That time must not lower its rate.
        const { slice, take } = rateByRound(() => latest.loaded)
        return {
            finish,
            async slice () {
                latest = await send(clients, 400, path)
                await slice()
                return latest.count
            },
            warmUp: () => warmUp(clients, path),
            async values () {
                const wait = percentile(await fromAll(agents, "takeWaits"), 0.99)
                return { perSecond: take(), ...contender.excludes === false ? {} : { wait, connections: connections() } }
            }
        }
    }
})
