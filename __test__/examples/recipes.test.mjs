// The recipes of docs/recipes.md, run whole as examples/recipes: on Express, with requests in flight and SIGTERM.
import assert from "node:assert/strict"
import { once } from "node:events"
import { request } from "node:http"
import { test } from "node:test"
import { reserveAll } from "../../examples/recipes/seats.mjs"
import { LockManager } from "../../index.mjs"
import { startChild, waitFor } from "../support/children.mjs"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { postgres, redis } from "../support/servers.mjs"
import { onUnix } from "../support/systems.mjs"
import { served } from "../testing/served.mjs"
import { blocks, page } from "./blocks.mjs"
import { standardUrl } from "./urls.mjs"

watchLeaks()

const LONG = { timeout: 120_000 }, HOUR = 3_600_000, NEVER = "2999-01-01T00:00:00", TICKING = { SCHEDULE: "* * * * * *" }
const SEATS = [ 1, 2, 3, 4 ].map((number) => `seat:${number}`)

const owners = (locks) => Promise.all(SEATS.map(async (name) => (await locks.reservation(name))?.owner ?? null))

function managerAt (t, url) {
    const locks = new LockManager(url)
    atEnd(t, () => locks.close())
    return locks
}

async function startCopy (t, env) {
    const child = await startChild(t, new URL("recipes-copy.mjs", import.meta.url), [], { env })
    const until = (what, check) => waitFor(check, { ...LONG, every: 50, what: () => `${what}: ${child.stdout}${child.stderr}` })
    const port = async () => (await until("the port", () => /listening on port (\d+)\n/.exec(child.stdout)))[1]

    async function status (method, path, body) {
        const call = request({ host: "127.0.0.1", port: await port(), method, path, agent: false, headers: { "content-type": "application/json" } })
        const [ response ] = await once(call.end(JSON.stringify(body)), "response")
        return response.resume().statusCode
    }

    const health = (check) => status("GET", `/health/${check}`)
    return {
        child,
        until,
        port,
        health,
        book: (owner, ...numbers) => status("POST", "/bookings", { owner, seats: numbers.map((number) => `seat:${number}`) }),
        ranJobs: () => until("both jobs", async () => await health("billing") === 200 && await health("report") === 200),
        waitsFor: (locks, name) =>
            until(`a waiter for ${name}`, async () => (await locks.query()).pending.some((each) => each.name === name && each.pid === child.pid)),
        /** Sends SIGTERM, releases the lock that the copy's work waits for, and expects a clean exit. */
        async stop (lock) {
            process.kill(child.pid, "SIGTERM")
            await until("the shutdown", () => child.stdout.includes("stopping"))
            await lock?.release()
            await child.success(LONG)
        }
    }
}

/** A Redis for the service's data and, by default, for its locks. Version 1 is in the journal. */
async function boxOffice (t) {
    const server = await redis(t), url = standardUrl(server), { admin } = server
    const env = { REDIS_URL: url, IPC_MUTEX_URL: url, VERSION: "1", NOW: "2020-05-01T03:00Z", SCHEDULE: NEVER, PORT: "0", SHUTDOWN_TIMEOUT: "600000" }
    await admin.command("SADD", "releases", "1")
    return {
        url,
        admin,
        locks: managerAt(t, url),
        start: (more) => startCopy(t, { ...env, ...more }),
        ledger: async () => (await admin.command("LRANGE", "ledger", 0, -1)).sort(),
        rejectWrites: () => admin.command("SET", "fence", "9".repeat(20)),
        async move (...urls) {
            const child = await startChild(t, new URL("../../examples/recipes/move.mjs", import.meta.url), urls, { env })
            await child.success(LONG)
            assert.doesNotMatch(child.stderr, /IPC_MUTEX_(?!TABLE_CREATED)/)
        }
    }
}

test("the page shows the files of the example", () => {
    const shown = blocks("docs/recipes.md", [ "js" ])
    assert.equal(shown.length, 3)
    for (const { file, code } of shown)
        assert.equal(code, page(`examples/recipes/${file}`))
})

test("health: jobs that end after SIGTERM count as successes, until they are too old", onUnix, async (t) => {
    const { locks, start } = await boxOffice(t), lock = await locks.lock("ledger")
    const [ worker, early, late ] = await Promise.all([ start(TICKING), start({ NOW: "2020-05-02T05:59Z" }), start({ NOW: "2020-05-02T06:00Z" }) ])
    await worker.until("both jobs to start", () => worker.child.stdout.match(/asks for ledger/g)?.length === 2)
    assert.deepEqual(await Promise.all([ "server", "billing", "report" ].map(worker.health)), [ 200, 503, 503 ])
    await worker.stop(lock)
    assert.deepEqual([ await early.health("billing"), await early.health("report"), await late.health("billing") ], [ 200, 200, 503 ])
    assert.equal(Math.round(((await locks.reservation("report:ok")).expires - Date.now()) / HOUR), 30)
    assert.equal(worker.child.stderr, "")
})

test("health: a job that throws is no success", onUnix, async (t) => {
    const { admin, start, rejectWrites } = await boxOffice(t)
    await rejectWrites()
    const copy = await start(TICKING)
    await copy.until("both jobs to fail", () => copy.child.stderr.match(/ReplyError: .*stale/g)?.length >= 2)
    assert.deepEqual([ await copy.health("billing"), await copy.health("report") ], [ 503, 503 ])
    await admin.command("DEL", "fence")
    await copy.until("the retry", async () => await copy.health("billing") === 200)
    assert.equal(await copy.health("report"), 503)
    await copy.stop()
})

test("health: the route follows an outage of the server", onUnix, async (t) => {
    const { start } = await boxOffice(t), server = await redis(t), copy = await start({ IPC_MUTEX_URL: standardUrl(server) })
    assert.equal(await copy.health("server"), 200)
    await server.stop()
    assert.equal(await copy.health("server"), 503)
    await server.start()
    await copy.until("the recovery", async () => await copy.health("server") === 200)
    await copy.stop()
})

test("release: new copies wait for one run of the task, which outlasts SIGTERM, while an old copy serves", onUnix, async (t) => {
    const { locks, start, ledger } = await boxOffice(t), old = await start(), lock = await locks.lock("ledger")
    await old.port()
    const first = await start({ VERSION: "2" })
    await first.waitsFor(locks, "ledger")
    const second = await start({ VERSION: "2" })
    await second.waitsFor(locks, "release")
    assert.equal(await old.book("ada", 1), 201)
    assert.doesNotMatch(second.child.stdout, /listening/)
    await first.stop(lock)
    assert.doesNotMatch(first.child.stdout, /listening/)
    assert.equal(await second.book("bob", 2), 201)
    assert.deepEqual(await ledger(), [ "release 2" ])
})

test("release: the next copy repeats a task that has failed", onUnix, async (t) => {
    const { admin, start, ledger, rejectWrites } = await boxOffice(t)
    await rejectWrites()
    assert.equal((await (await start({ VERSION: "2" })).child.exit(LONG)).code, 1)
    await admin.command("DEL", "fence")
    await (await start({ VERSION: "2" })).port()
    assert.deepEqual(await ledger(), [ "release 2" ])
})

test("seats: of two overlapping bookings in flight at SIGTERM, one gets all and the other nothing new", onUnix, async (t) => {
    const { locks, start } = await boxOffice(t), [ one, other ] = await Promise.all([ start(), start() ])
    assert.deepEqual([ await other.book("bob", 4, 4), await other.book("bob", 5), await other.book("bob") ], [ 201, 400, 400 ])
    const lock = await locks.lock("seat:2"), ada = one.book("ada", 1, 2)
    await one.waitsFor(locks, "seat:2")
    const bob = other.book("bob", 4, 3, 2)
    await other.waitsFor(locks, "seat:2")
    await one.stop(lock)
    assert.deepEqual([ await ada, await bob, await owners(locks) ], [ 201, 409, [ "ada", "ada", null, "bob" ] ])
    assert.equal(await other.book("bob", 3, 4), 201)
})

test("seats: a refusal after the reads releases only the new reservations", async (t) => {
    const { locks } = served(t), tryReserve = locks.tryReserve.bind(locks)
    await tryReserve("seat:1", HOUR, { owner: "ada" })
    locks.tryReserve = (...args) => tryReserve("seat:3", HOUR, { owner: "bob" }).then(() => tryReserve(...args))
    assert.equal(await reserveAll(locks, SEATS, HOUR, "ada"), false)
    assert.deepEqual(await owners(locks), [ "ada", null, "bob", null ])
})

test("move: to PostgreSQL and back, no job repeats, no seat is booked twice, and no write is rejected", onUnix, async (t) => {
    const { url, locks, start, ledger, move } = await boxOffice(t)
    const nextUrl = standardUrl(await postgres(t, { database: "postgres", mayCreate: true, marks: true })), next = managerAt(t, nextUrl)
    const skipsJobs = async (store, day) => {
        for (const name of [ "billing", "report" ])
            assert.deepEqual(await store.once(name, { at: new Date(day), every: 24 * HOUR }, () => {}), { ran: false, reason: "done" })
    }

    const first = await start(TICKING)
    await first.ranJobs()
    await locks.reserve("seat:4", Infinity, { owner: "staff" })
    const lock = await locks.lock("seat:1"), inFlight = first.book("ada", 1, 2, 3)
    await first.waitsFor(locks, "seat:1")
    await first.stop(lock)
    assert.equal(await inFlight, 201)
    await assert.rejects(move(nextUrl, url), /give the URL used so far first/)
    await move(url, nextUrl)
    await move(url, nextUrl)
    await skipsJobs(next, "2020-05-01")
    const [ before, after ] = await Promise.all([ locks, next ].map((store) => store.reservation("report:ok")))
    assert.ok(Math.abs(after.expires - before.expires) < HOUR)

    const second = await start({ ...TICKING, IPC_MUTEX_URL: nextUrl, NOW: "2020-05-02T03:00Z" })
    assert.equal(await second.book("bob", 2), 409)
    for (const name of [ "seat:2", "seat:3" ])
        await (await next.reservation(name, { owner: "ada" })).release()
    assert.equal(await second.book("bob", 2), 201)
    await second.until("the next day's jobs", async () => (await ledger()).length === 4)
    await second.stop()
    await move(nextUrl, url)
    await skipsJobs(locks, "2020-05-02")
    assert.deepEqual(await owners(locks), [ "ada", "bob", null, "staff" ])

    assert.equal(await (await start({ VERSION: "2" })).book("cleo", 3), 201)
    assert.deepEqual(await ledger(), [ "billing", "billing", "release 2", "report", "report" ])
})

test("move: a Redis replica takes over a hold, a waiting request, marks and reservations, and hands them back", onUnix, async (t) => {
    const { start, ledger } = await boxOffice(t), options = { config: [ "repl-diskless-sync-delay 0" ] }
    const [ one, other ] = await Promise.all([ redis(t, options), redis(t, options) ]), proxy = await startProxy(one, t)
    // FAILOVER loses no write, so a short grace period serves here.
    const url = one.url("", { ttl: 30, connect_timeout: 30, grace: 1 }, proxy.port), locks = managerAt(t, url)

    for (const [ seat, from, to ] of [ [ 1, one, other ], [ 2, other, one ] ]) {
        const copy = await start({ ...TICKING, IPC_MUTEX_URL: url, VERSION: `2.${seat}` })
        await copy.ranJobs()
        const lock = await locks.lock(`seat:${seat}`), inFlight = copy.book("ada", seat)
        await copy.waitsFor(locks, lock.name)

        await to.follow(from)
        // The primary counts its replica as online a moment after the replica has the data.
        await copy.until("the replica", async () => (await from.admin.command("INFO", "replication")).includes("state=online"))
        await from.admin.command("FAILOVER", "TO", "127.0.0.1", to.port)
        await copy.until("the promotion", async () => (await to.admin.command("ROLE"))[0] === "master")
        proxy.turnTo(to.port, { keep: true })

        assert.equal(await managerAt(t, standardUrl(to)).tryLock(lock.name), null)
        await copy.stop(lock)
        assert.equal(await inFlight, 201)
    }
    assert.deepEqual(await owners(locks), [ "ada", "ada", null, null ])
    assert.deepEqual(await ledger(), [ "billing", "release 2.1", "release 2.2", "report" ])
})
