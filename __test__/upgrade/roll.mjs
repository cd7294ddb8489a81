// A busy fleet is upgraded and rolled back, one process at a time. It holds locks, runs a job, and releases the reservations of other processes.
// The URL has the default grace period.
import assert from "node:assert/strict"
import { once } from "node:events"
import { mkdirSync, readFileSync, readdirSync, writeFileSync } from "node:fs"
import { connect } from "node:net"
import { join } from "node:path"
import { LockManager } from "../../index.mjs"
import { VOLATILE } from "../redis/evicting.mjs"
import { imitate } from "../redis/services.mjs"
import { startChild } from "../support/children.mjs"
import { History, check } from "../support/history.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { postgres, redis } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { PATIENT } from "../support/world.mjs"
import { RELEASES } from "./releases.mjs"

const SIZE = 4, ACCOUNTS = [ "a", "b" ], SEATS = [ "seat0", "seat1", "seat2" ]
const HIDING = { info: "redis_version redis_mode run_id uptime_in_seconds:9000 used_memory role master_replid", hidesInfoFromScripts: true }

async function startPostgres (t, hasMarks) {
    const { user, host, port, admin } = await postgres(t, { database: "postgres", mayCreate: true })
    if (hasMarks)
        await admin.query(`CREATE TABLE ipc_mutex_marks (id text PRIMARY KEY, period bigint NOT NULL); GRANT ALL ON ipc_mutex_marks TO ${user}`)
    return { url: `postgres://${user}@${host}:${port}/postgres` }
}

async function startHidingRedis (t) {
    const server = await redis(t, VOLATILE)
    /** The commands go in one packet, so that no call of the fleet meets a full server. */
    async function evict () {
        await once(connect(server.port, server.host).end("CONFIG SET maxmemory 1\r\nPING\r\nPING\r\nCONFIG SET maxmemory 64mb\r\n").resume(), "close")
        assert.match(await server.admin.command("INFO", "stats"), /evicted_keys:[1-9]/)
    }
    return { url: `redis://127.0.0.1:${await imitate(t, server, HIDING)}`, evict }
}

/** A server with `evict` evicts the fleet's keys in the middle of the upgrade and of the rollback. */
export const ROLLS = [
    { store: "redis", on: "a stock server", start: async (t) => ({ url: `redis://127.0.0.1:${(await redis(t)).port}` }) },
    { store: "redis", on: "a server that evicts and hides its policy", start: startHidingRedis },
    { store: "pgsql", on: "advisory locks", start: (t) => startPostgres(t, true), options: { table: false } },
    { store: "pgsql+table", on: "the table", start: (t) => startPostgres(t, false) }
]

export async function roll (t, { start, options = {} }) {
    const server = await start(t), folder = lockFolder(t), url = `${server.url}?${new URLSearchParams(PATIENT)}`
    const read = (file) => readFileSync(join(folder, file), "utf8"), lines = (file) => read(file).split("\n").slice(0, -1)
    ACCOUNTS.forEach((name) => writeFileSync(join(folder, name), "0"))
    SEATS.forEach((seat) => mkdirSync(join(folder, seat)))
    writeFileSync(join(folder, "cancellations"), "")
    const fleet = [], histories = []
    let deposits = 0, losses = 0

    async function stopOldest () {
        const { child, hasSeenEviction } = fleet.shift()
        assert.deepEqual([ await child.kill("SIGTERM"), child.stderr ], [ { code: 0, signal: null }, "" ])
        const report = await child.message("done")
        assert.ok(hasSeenEviction || report.losses === 0, "only an eviction loses a lock")
        deposits += report.deposits
        losses += report.losses
        histories.push(History.read(join(folder, `history-${child.pid}`)))
    }

    /** Waits until each of `texts` is in `times` further lines of the form `<seat> <release that reserved> <release that cancelled>`. */
    function cancellations (texts, times = 1) {
        const from = lines("cancellations").length
        const hasAll = (added) => texts.every((text) => added.filter((line) => line.includes(text)).length >= times)
        const hopeless = () => fleet.map(({ child }) => child.stderr).join("")
        return waitFor(() => hasAll(lines("cancellations").slice(from)), { timeout: 300_000, every: 100, what: `cancellations: ${texts}`, hopeless })
    }

    async function evict () {
        fleet.forEach((member) => member.hasSeenEviction = true)
        await server.evict()
        await cancellations(SEATS, 20)
    }

    for (const release of [ "earlier", "current", "earlier" ])
        for (let count = 0; count < SIZE; count++) {
            const args = [ RELEASES[release], release, url, JSON.stringify(options), folder ]
            const child = await startChild(t, new URL("roll-member.mjs", import.meta.url), args,
                { fairShare: true, execArgv: [ "--disable-warning=IPC_MUTEX_TABLE_CREATED" ] })
            fleet.push({ child, release })
            await child.message("busy", { timeout: 300_000 })
            const isMixed = fleet[0].release !== release
            if (isMixed)
                await cancellations([ "earlier current", "current earlier" ])
            if (fleet.length > SIZE)
                await stopOldest()
            if (server.evict && isMixed && count === 1)
                await evict()
        }
    while (fleet.length > 0)
        await stopOldest()

    const { grants } = check(histories, { order: "none", tokens: true }), reports = lines("reports").map(Number)
    assert.equal(ACCOUNTS.reduce((sum, name) => sum + Number(read(name)), 0), deposits)
    assert.deepEqual(reports, [ ...new Set(reports) ].sort((a, b) => a - b), "no day is reported twice, or after a later one")
    await using locks = new LockManager(url, options)
    for (const seat of SEATS)
        assert.equal((await locks.reservation(seat))?.owner, readdirSync(join(folder, seat))[0], `the owner of ${seat}`)
    t.diagnostic(`${grants} grants, ${deposits} deposits, ${reports.length} runs, ${lines("cancellations").length} cancellations, ${losses} lost locks`)
}
