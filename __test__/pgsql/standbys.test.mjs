// The processes of a crowd take turns to look at the server's locks. The server's log counts their statements.
// time limit: 600 s
import assert from "node:assert/strict"
import { readFile } from "node:fs/promises"
import { join } from "node:path"
import { test } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { actor } from "./actors.mjs"
import { manager } from "./managers.mjs"
import { noLeftovers, pgbouncer, postgres, waitFor } from "./patient.mjs"

watchLeaks()

/** Milliseconds of the server's clock that have one turn. */
const PERIOD = 250
/** The fewest waiting processes that take turns. */
const CROWD = 4
const LOOK = "WITH w AS"
const ASK = "hashtext"
const RESTART = "DO $anew$"

const loggingServer = (t) => postgres(t, { database: "postgres", config: [ "log_statement = 'all'", "log_line_prefix = '<%a> '" ] })

/** Counts from now on. The result tells how many statements with `text` came from the sessions whose name begins with `name`. */
async function counter (server) {
    const log = () => readFile(join(server.folder, "log"), "latin1")
    const start = (await log()).length
    return async (name, text) => (await log()).slice(start).split("\n")
        .filter((line) => line.startsWith(`<${name}`) && line.includes(text) && (text === RESTART || !line.includes(RESTART))).length
}

const queued = (server, count) =>
    waitFor(async () => (await server.admin.locks()).filter(({ granted }) => !granted).length === count, { what: `${count} waits` })

/** Managers that wait for the lock "leader", with sessions named `<name> <number>;`. Resolves when each has asked for a turn. */
async function crowd (t, server, { name = "standby", size = CROWD, via = server, port = via.port } = {}) {
    const count = await counter(server)
    const names = Array.from({ length: size }, (_, number) => `${name} ${number};`)
    const managers = names.map((each) => manager(t, via, { application_name: each }, { port }))
    for (const locks of managers)
        locks.lock("leader").catch(() => {})
    for (const each of names)
        await waitFor(async () => await count(each, ASK) > 0, { backOff: true, what: `${each} to ask for a turn` })
    return managers
}

for (const isPooled of [ false, true ])
    test(`the looks of a crowd do not grow with its size${isPooled ? " behind a session pooler" : ""}, and its turns leave no lock`, async (t) => {
        const server = await loggingServer(t)
        const via = isPooled ? await pgbouncer(t, server, { mode: "session", config: [ "default_pool_size = 100", "max_client_conn = 200" ] }) : server
        const leader = manager(t, server), size = 16
        await leader.lock("leader")
        const standbys = await crowd(t, server, { size, via })
        const begun = performance.now(), count = await counter(server)
        await waitFor(async () => await count("standby", ASK) >= 10 * size, { every: PERIOD, what: "ten ticks of each" })
        const looks = await count("standby", LOOK), periods = (performance.now() - begun) / PERIOD
        // A statement that the server delays beyond its period can get that period's turn a second time.
        assert.ok(looks > 0 && looks <= 2 * periods + size, `${looks} looks in ${periods} periods`)
        assert.equal((await leader.query()).held.length, 1)
        await Promise.all(standbys.slice(1).map((locks) => locks.close()))
        // The last standby keeps its sessions.
        const later = await counter(server)
        await waitFor(async () => await later("standby 0;", LOOK) > 1, { what: "the last standby to look" })
        await waitFor(async () => !(await server.admin.locks({ turns: true })).some(({ pair, key }) => pair && (key & 1n << 31n) !== 0n),
            { what: "no turn to be left" })
        await Promise.all([ standbys[0].close(), leader.close() ])
        if (!isPooled)
            await noLeftovers(server)
    })

for (const fate of [ "killed", "frozen" ])
    test(`the others look and restart the waits for an index build if the process that has the turn is ${fate}`, async (t) => {
        const server = await loggingServer(t)
        await server.admin.query("CREATE TABLE cities (name text)")
        await manager(t, server).lock("leader")
        const proxy = await startProxy(server, t)
        await crowd(t, server, { port: proxy.port })
        const { child, begin } = await actor(t, server.url("leader", { application_name: "looker" }))
        await begin("lock")
        await queued(server, CROWD + 1)
        const hasTurn = async () => (await server.admin.query("SELECT pid FROM pg_locks JOIN pg_stat_activity USING (pid) "
            + "WHERE application_name = 'looker' AND state = 'idle' AND classid = 1768973102 AND objid::int < 0")).length > 0
        // While the crowd stands still, each turn is the child's.
        proxy.freeze()
        await waitFor(async () => {
            if (!await hasTurn())
                return false
            await child.pause()
            if (await hasTurn())
                return true
            child.resume()
            return false
        }, { what: "the child to stop during its turn" })
        if (fate === "killed")
            await child.kill("SIGKILL")
        const count = await counter(server)
        await proxy.pass({ keep: true })
        await server.admin.query("CREATE INDEX CONCURRENTLY ON cities (name)")
        await waitFor(async () => await count("standby", LOOK) > 2 && await count("standby", RESTART) > 0, { what: "looks and a restart by the crowd" })
        await child.kill("SIGKILL")
    })

/** Takes the turns of the server's user for the next five minutes, in the database "postgres". */
const takeAllTurns = (server) => server.admin.query(`SELECT count(pg_advisory_lock(1768973102,
    hashtext('${server.user} ' || (extract(epoch FROM now()) * 1000)::bigint / ${PERIOD} + n) | (1 << 31))) FROM generate_series(1, ${300_000 / PERIOD}) n`)

test("standbys that hold another lock take turns, and restart their waits for an index build", async (t) => {
    const server = await loggingServer(t)
    await server.admin.query("CREATE TABLE cities (name text)")
    await manager(t, server).lock("leader")
    const standbys = await crowd(t, server, { size: 9 })
    await Promise.all(standbys.map((locks, number) => locks.lock(`own ${number}`)))
    await standbys[0].lock("own 1", { steal: true })
    const count = await counter(server)
    for (const number of standbys.keys())
        await waitFor(async () => await count(`standby ${number};`, ASK) >= 4, { backOff: true, what: `holder ${number} to ask for turns` })
    await server.admin.query("CREATE INDEX CONCURRENTLY ON cities (name)")
    assert.ok(await count("standby", RESTART) > 0)
})

test("a holder's heartbeat reads the server's locks only if somebody steals", async (t) => {
    const server = await loggingServer(t), sinceStart = await counter(server)
    await manager(t, server, { application_name: "holder" }).lock("own")
    // A new session looks once, to fill its caches.
    await waitFor(async () => await sinceStart("holder", "pg_locks") > 0 && await sinceStart("holder", LOOK) > 1, { what: "a heartbeat" })
    const count = await counter(server)
    await waitFor(async () => await count("holder", LOOK) > 0, { what: "another heartbeat" })
    assert.equal(await count("holder", "pg_locks"), 0)
})

test("a holder and a thief in a crowd look without a turn", async (t) => {
    const server = await loggingServer(t)
    await manager(t, server).lock("leader")
    const [ holder, thief, waiter ] = await crowd(t, server)
    await takeAllTurns(server)
    const held = await holder.lock("loot")
    const count = await counter(server)
    await waitFor(async () => await count("standby 3;", ASK) >= 8, { backOff: true, what: "eight ticks" })
    await waitFor(async () => await count("standby 0;", LOOK) >= 1, { what: "the holder to look at its heartbeat" })
    const served = []
    const waiting = waiter.withLock("loot", () => served.push("waiter"))
    await queued(server, CROWD + 1)
    await Promise.all([ waiting, thief.withLock("loot", { steal: true }, () => served.push("thief")) ])
    assert.deepEqual(served, [ "thief", "waiter" ])
    assert.equal(held.signal.reason.code, "ERR_LOCK_LOST")
    // That steal can be over before the thief's next tick. This one lasts, because another program has the lock "foo".
    await server.admin.query("SELECT pg_advisory_lock(1467327550)")
    const later = await counter(server)
    const stealing = thief.withLock("foo", { steal: true }, () => {})
    await waitFor(async () => await later("standby 1;", LOOK) > 2, { what: "the thief to look" })
    await server.admin.query("SELECT pg_advisory_unlock(1467327550)")
    await stealing
})

// If all others leave at once, the last one must look before an index build reaches deadlock_timeout.
test("a process that misses its turns asks in every period, however large the crowd", async (t) => {
    const server = await loggingServer(t), size = 28
    await manager(t, server).lock("leader")
    await crowd(t, server, { size })
    await takeAllTurns(server)
    // The only waiter of another role looks at each tick, and so counts them.
    await server.admin.query("CREATE ROLE clock LOGIN")
    const clock = manager(t, server, { application_name: "clock" }, { port: { user: "clock" } })
    clock.lock("leader").catch(() => {})
    await queued(server, size + 1)
    const count = await counter(server), ticks = 24
    await waitFor(async () => await count("clock", LOOK) >= ticks, { what: `${ticks} ticks` })
    const asks = await count("standby", ASK)
    assert.ok(asks >= size * ticks * 0.6, `${asks} questions`)
})

test("each role and each database has turns of its own", async (t) => {
    const server = await loggingServer(t)
    await server.admin.query("CREATE ROLE other LOGIN")
    await server.admin.query("CREATE DATABASE elsewhere")
    const as = (address) => ({ port: server.port, url: (id, parameters) => server.url(id, parameters, address) })
    const crowds = { same: server, role: as({ user: "other" }), database: as({ database: "elsewhere" }) }
    for (const via of [ server, crowds.database ])
        await manager(t, via).lock("leader")
    for (const [ name, via ] of Object.entries(crowds))
        await crowd(t, server, { name, via })
    await takeAllTurns(server)
    const ticks = async (count) => {
        for (let number = 0; number < CROWD; number++)
            await waitFor(async () => await count(`same ${number};`, ASK) >= 3, { what: "three ticks" })
    }
    // Turns from before are over then.
    await ticks(await counter(server))
    const count = await counter(server)
    await waitFor(async () => await count("role", LOOK) > 2 && await count("database", LOOK) > 2, { what: "the other crowds to look" })
    await ticks(count)
    assert.equal(await count("same", LOOK), 0)
})
