// The recipes of docs/recipes.md, run whole as examples/recipes: on Express, with a prefix, requests in flight and SIGTERM.
import assert from "node:assert/strict"
import { once } from "node:events"
import { request } from "node:http"
import { text } from "node:stream/consumers"
import { test } from "node:test"
import { healthOf } from "../../examples/recipes/health.mjs"
import { LockManager } from "../../index.mjs"
import { startChild, waitFor } from "../support/children.mjs"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { postgres, redis } from "../support/servers.mjs"
import { retryAfterStall } from "../support/stalls.mjs"
import { onUnix } from "../support/systems.mjs"
import { served } from "../testing/served.mjs"
import { blocks, page } from "./blocks.mjs"
import { standardUrl } from "./urls.mjs"

watchLeaks()

const LONG = { timeout: 120_000 }, HOUR = 3_600_000, NEVER = "0 0 1 1 *", JOBS = [ "billing", "report" ]
const NIGHTLY = { SCHEDULE: "0 3 * * *", NOW: "2020-05-01T04:00Z" }
const PREFIX = "shop:", SEATS = [ 1, 2, 3, 4 ].map((number) => `seat:${number}`)

const owners = (locks) => Promise.all(SEATS.map(async (name) => (await locks.reservation(name))?.owner ?? null))
const lastStates = (locks) => Promise.all(JOBS.map(async (name) => (await locks.lastRun(name))?.state))

function managerAt (t, url) {
    const locks = new LockManager(url, { prefix: PREFIX })
    atEnd(t, () => locks.close())
    return locks
}

async function startCopy (t, env) {
    const child = await startChild(t, new URL("recipes-copy.mjs", import.meta.url), [], { env })
    const until = (what, check) => waitFor(check, { ...LONG, every: 50, what: () => `${what}: ${child.stdout}${child.stderr}` })
    const port = async () => (await until("the port", () => /listening on port (\d+)\n/.exec(child.stdout)))[1]

    async function send (method, path, body) {
        const call = request({ host: "127.0.0.1", port: await port(), method, path, agent: false, headers: { "content-type": "application/json" } })
        const [ response ] = await once(call.end(JSON.stringify(body)), "response")
        return response
    }

    const status = async (...args) => (await send(...args)).resume().statusCode
    const health = (check) => status("GET", `/health/${check}`)
    return {
        child,
        until,
        port,
        health,
        getsLocks: () => until("a passing check", async () => await health("server") === 200),
        deliver: (id, subscription) => status("POST", "/webhook", { id, subscription }),
        useToken: () => send("GET", "/provider").then(text),
        chat: (query = "") => send("POST", `/chats/ada${query}`),
        book: (owner, ...numbers) => status("POST", "/bookings", { owner, seats: numbers.map((number) => `seat:${number}`) }),
        hasHealthyJobs: () => until("healthy jobs", async () => await health("billing") === 200 && await health("report") === 200),
        ranJobs: (locks) => until("both jobs", async () => (await lastStates(locks)).every((state) => state === "succeeded")),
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
        start: (more) => startCopy(t, { ...env, PREFIX, ...more }),
        /** Stores the nightly schedules before their time, so that an instance that starts at 04:00 catches up. */
        async deployJobs (more) {
            const copy = await startCopy(t, { ...env, PREFIX, ...NIGHTLY, NOW: "2020-05-01T02:00Z", ...more })
            await copy.hasHealthyJobs()
            await copy.stop()
        },
        ledger: async () => (await admin.command("LRANGE", "ledger", 0, -1)).sort(),
        rejectWrites: () => admin.command("SET", "fence", "9".repeat(20)),
        async move (from, to, prefix = PREFIX) {
            const child = await startChild(t, new URL("../../examples/recipes/move.mjs", import.meta.url), [ from, to ], { env: { ...env, PREFIX: prefix } })
            await child.success(LONG)
            assert.doesNotMatch(child.stderr, /IPC_MUTEX_(?!TABLE_CREATED)/)
            return child.stdout
        }
    }
}

test("the page shows the files of the example", () => {
    const shown = blocks("docs/recipes.md", [ "js" ])
    assert.equal(shown.length, 3)
    for (const { file, code } of shown)
        assert.equal(code, page(`examples/recipes/${file}`))
})

test("webhook: two copies handle an event once, through SIGTERM and across midnight, and repeat a failed one", onUnix, async (t) => {
    const { locks, admin, start, ledger, rejectWrites } = await boxOffice(t), lock = await locks.lock("ledger")
    const [ one, other ] = await Promise.all([ start(), start({ NOW: "2020-05-02T03:00Z" }) ])
    await other.port()
    const first = one.deliver("a")
    await one.waitsFor(locks, "ledger")
    const second = other.deliver("a")
    await other.waitsFor(locks, "event:a")
    await one.stop(lock)
    assert.deepEqual([ await first, await second, await other.deliver("a"), await other.deliver(7) ], [ 204, 204, 204, 400 ])
    await rejectWrites()
    assert.equal(await other.deliver("b"), 500)
    await admin.command("DEL", "fence")
    const record = await locks.lock("subscription:s"), retry = other.deliver("b", "s")
    await other.waitsFor(locks, record.name)
    await record.release()
    assert.deepEqual([ await retry, await other.deliver("c", 7) ], [ 204, 400 ])
    assert.deepEqual(await ledger(), [ "event a", "event b" ])
})

for (const value of [ "", "30s", "-1" ])
    test(`with SHUTDOWN_TIMEOUT="${value}", the deadline lets a request finish`, onUnix, (t) => retryAfterStall(t, async () => {
        const { locks, start, ledger } = await boxOffice(t), lock = await locks.lock("ledger"), copy = await start({ SHUTDOWN_TIMEOUT: value })
        const answer = copy.deliver("a").catch(({ code }) => code)
        await copy.waitsFor(locks, "ledger")
        await copy.stop(lock).finally(async () => assert.ok((await ledger()).length <= 1, "the event was handled twice"))
        assert.deepEqual([ await answer, await ledger() ], [ 204, [ "event a" ] ])
    }, { explains: ({ code, message }) => code === "ERR_LOCK_LOST" || message.includes("the shutdown has not ended within") }))

test("token: after a failed refresh, one refresh serves two copies with more requests than maxPending, through SIGTERM", onUnix, async (t) => {
    const { locks, admin, start, ledger, rejectWrites } = await boxOffice(t), [ one, other ] = await Promise.all([ start(), start() ])
    await Promise.all([ rejectWrites(), other.port() ])
    assert.match(await one.useToken(), /Error/)
    await admin.command("DEL", "fence")
    const lock = await locks.lock("ledger"), first = one.useToken()
    await one.waitsFor(locks, "ledger")
    const burst = Array.from({ length: 110 }, other.useToken)
    await other.until("all requests", () => other.child.stdout.match(/receives \/provider/g)?.length === burst.length)
    await other.waitsFor(locks, "token")
    await one.stop(lock)
    assert.deepEqual(new Set([ await first, ...await Promise.all(burst), await other.useToken() ]), new Set([ "used token 1" ]))
    assert.deepEqual(await ledger(), [ "refresh 0" ])
    await admin.command("SET", "access-token", JSON.stringify({ serial: 1, accessToken: "access-1", expiresAt: 0 }))
    assert.deepEqual([ await other.useToken(), await other.useToken() ], [ "used token 2", "used token 2" ])
    await other.stop()
    assert.equal(other.child.stdout.match(/asks for token/g).length, 2)
})

test("token: a valid token is served while the lock server is down, and is refreshed when the server is back", onUnix, async (t) => {
    const { admin, start, ledger } = await boxOffice(t), server = await redis(t)
    const copy = await start({ IPC_MUTEX_URL: standardUrl(server, { grace: 0 }), KEPT_TIMEOUT: "token" }), expiresAt = Date.parse("2020-05-02")
    await copy.getsLocks()
    await admin.command("SET", "access-token", JSON.stringify({ serial: 1, accessToken: "access-1", refreshAt: 0, expiresAt }))
    await server.stop()
    assert.deepEqual([ await copy.useToken(), await copy.useToken() ], [ "used token 1", "used token 1" ])
    await server.start()
    await copy.until("the refresh", async () => await copy.useToken() === "used token 2")
    await copy.stop()
    assert.deepEqual([ await ledger(), JSON.parse(await admin.command("GET", "access-token")).serial ], [ [ "refresh 1" ], 2 ])
    assert.doesNotMatch(copy.child.stderr, /was not acquired/)
})

test("health: missed jobs catch up, finish after SIGTERM, and are healthy in the next instance", onUnix, async (t) => {
    const { locks, start, deployJobs, ledger } = await boxOffice(t), lock = await locks.lock("ledger")
    await deployJobs()
    const worker = await start({ ...NIGHTLY, AWAIT_RECORDS: "1" })
    await worker.until("both jobs to start", () => worker.child.stdout.match(/asks for ledger/g)?.length === 2)
    await worker.stop(lock)
    const next = await start({ ...NIGHTLY, NOW: "2020-05-01T23:00Z" })
    await next.hasHealthyJobs()
    await next.stop()
    assert.deepEqual([ await lastStates(locks), await ledger(), worker.child.stderr ], [ [ "succeeded", "succeeded" ], JOBS, "" ])
})

test("health: a success of once() counts for 26 hours", async (t) => {
    const { locks } = served(t), { report } = healthOf(locks)
    assert.equal(await report(), false)
    await locks.once("report", { every: 24 * HOUR, record: true }, () => {})
    const success = await waitFor(async () => (await locks.lastRun("report"))?.lastSuccess, LONG)
    let age = 26 * HOUR - 1
    t.mock.method(Date, "now", () => success.getTime() + age)
    assert.equal(await report(), true)
    age++
    assert.equal(await report(), false)
})

test("health: a job that throws is no success", onUnix, async (t) => {
    const { locks, admin, start, deployJobs, rejectWrites } = await boxOffice(t)
    await Promise.all([ rejectWrites(), deployJobs() ])
    const copy = await start(NIGHTLY)
    for (const job of JOBS)
        await copy.until(`${job} to fail`, async () => (await locks.jobStatus(job)).health === "failing")
    assert.deepEqual([ await copy.health("billing"), await copy.health("report") ], [ 503, 503 ])
    await admin.command("DEL", "fence")
    await copy.until("the retry", async () => await copy.health("billing") === 200)
    assert.equal(await copy.health("report"), 503)
    await copy.stop()
})

test("health: the route fails while the server is full, lacks its replica, or is down", onUnix, async (t) => {
    const { start } = await boxOffice(t), server = await redis(t), copy = await start({ IPC_MUTEX_URL: standardUrl(server, { grace: 0 }) })
    await copy.getsLocks()
    for (const setting of [ "maxmemory", "min-replicas-to-write" ]) {
        await server.admin.command("CONFIG", "SET", setting, "1")
        assert.equal(await copy.health("server"), 503, setting)
        await server.admin.command("CONFIG", "SET", setting, "0")
        await copy.getsLocks()
    }
    await server.stop()
    assert.equal(await copy.health("server"), 503)
    await server.start()
    await copy.getsLocks()
    await copy.stop()
})

test("health: the check of the server fails in a grace period", async (t) => {
    const locks = managerAt(t, standardUrl(await redis(t), { grace: 600 }))
    await assert.rejects(healthOf(locks).server(), { code: "ERR_TIMEOUT" })
})

test("stream: a turn whose client has left ends under its lock, and a turn that waits at SIGTERM gets 503", onUnix, async (t) => {
    const { locks, admin, start } = await boxOffice(t), copy = await start(), lock = await locks.lock("ledger")
    const first = await copy.chat()
    await copy.waitsFor(locks, "ledger")
    first.destroy()
    const other = await start(), refused = other.chat().then((response) => response.resume().statusCode)
    await other.waitsFor(locks, "chat:ada")
    await other.stop()
    assert.equal(await refused, 503)
    const second = copy.chat().then(text)
    await lock.release()
    assert.equal(await second, "data: {\"turn\":2}\n\ndata: \"saved\"\n\n")
    assert.equal(await admin.command("GET", "chat:ada"), "2")
    await copy.stop()
})

test("stream: a turn that does not wait gets 409 beside a running turn, which outlasts SIGTERM", onUnix, async (t) => {
    const { locks, start } = await boxOffice(t), [ one, other ] = await Promise.all([ start(), start() ]), lock = await locks.lock("ledger")
    const first = text(await one.chat("?wait=false"))
    await one.waitsFor(locks, "ledger")
    assert.equal((await other.chat("?wait=false")).resume().statusCode, 409)
    await one.stop(lock)
    assert.match(await first, /"turn":1[^]*saved/)
    assert.match(await text(await other.chat("?wait=false")), /"turn":2[^]*saved/)
    await other.stop()
})

test("upload: a stalled request yields to the resumed one in another copy, and is resumed again after SIGTERM", onUnix, async (t) => {
    const { locks, admin, start } = await boxOffice(t), [ one, other ] = await Promise.all([ start(), start() ])
    const stored = () => admin.command("GET", "upload:poster")
    const upload = async (copy, offset) =>
        request({ host: "127.0.0.1", port: await copy.port(), method: "PATCH", path: `/uploads/poster?offset=${offset}`, agent: false })

    const stalled = await upload(one, 0), disconnected = once(stalled, "error")
    stalled.write("ab")
    await one.until("the first part", async () => await stored() === "ab")
    const resumed = await upload(other, 2), cut = once(resumed, "error")
    resumed.write("cd")
    await other.until("the second part", async () => await stored() === "abcd")
    assert.equal((await disconnected)[0].code, "ECONNRESET")

    await Promise.all([ other.stop(), cut ])
    const [ finished ] = await once((await upload(one, 4)).end("ef"), "response"), [ outdated ] = await once((await upload(one, 2)).end("cd"), "response")
    assert.deepEqual([ finished.resume().statusCode, outdated.statusCode, await text(outdated), await stored() ], [ 200, 409, `{"offset":6}`, "abcdef" ])

    // An upload that still waits at SIGTERM is refused.
    await locks.lock("upload:poster")
    const waiting = once((await upload(one, 6)).end("gh"), "response")
    await one.waitsFor(locks, "upload:poster")
    await one.stop()
    assert.deepEqual([ (await waiting)[0].resume().statusCode, await stored() ], [ 503, "abcdef" ])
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

test("release: a copy that only waits at SIGTERM exits at once, and begins no task", onUnix, async (t) => {
    const { locks, start, ledger } = await boxOffice(t), lock = await locks.lock("release"), copy = await start({ VERSION: "2" })
    await copy.waitsFor(locks, "release")
    await copy.stop()
    await lock.release()
    assert.doesNotMatch(copy.child.stdout, /listening|asks for ledger/)
    assert.deepEqual([ await ledger(), copy.child.stderr ], [ [], "" ])
})

test("release: the next copy repeats a task that has failed", onUnix, async (t) => {
    const { admin, start, ledger, rejectWrites } = await boxOffice(t)
    await rejectWrites()
    assert.equal((await (await start({ VERSION: "2" })).child.exit(LONG)).code, 1)
    await admin.command("DEL", "fence")
    await (await start({ VERSION: "2" })).port()
    assert.deepEqual(await ledger(), [ "release 2" ])
})

test("move: to PostgreSQL and back, no job repeats, no seat is booked twice, and no write is rejected", onUnix, async (t) => {
    const { url, locks, start, deployJobs, ledger, move } = await boxOffice(t)
    const nextUrl = standardUrl(await postgres(t, { database: "postgres", mayCreate: true, marks: true })), next = managerAt(t, nextUrl)
    const skipsJobs = async (store, day) => {
        for (const name of [ "billing", "report" ])
            assert.deepEqual(await store.once(name, { at: new Date(day), every: 24 * HOUR }, () => {}), { ran: false, reason: "done" })
    }

    await deployJobs()
    const first = await start(NIGHTLY)
    await first.ranJobs(locks)
    await locks.reserve("seat:4", Infinity, { owner: "staff" })
    assert.deepEqual([ await first.book("ada", 1, 2, 3), await first.book("bob", 3, 4), await first.book("bob", 5) ], [ 201, 409, 400 ])
    await first.stop()
    const before = await locks.reservation("seat:1")
    await assert.rejects(move(nextUrl, url), /give the URL used so far first/)
    await move(url, nextUrl)
    await move(url, nextUrl)
    await skipsJobs(next, "2020-05-01")
    const after = await next.reservation("seat:1")
    assert.ok(Math.abs(after.expires - before.expires) < HOUR / 6)

    await deployJobs({ IPC_MUTEX_URL: nextUrl, NOW: "2020-05-02T02:00Z" })
    const second = await start({ ...NIGHTLY, IPC_MUTEX_URL: nextUrl, NOW: "2020-05-02T04:00Z" })
    assert.equal(await second.book("bob", 2), 409)
    for (const name of [ "seat:2", "seat:3" ])
        await (await next.reservation(name, { owner: "ada" })).release()
    assert.equal(await second.book("bob", 2), 201)
    await second.until("the next day's jobs", async () => (await ledger()).length === 4)
    await second.stop()
    await move(nextUrl, url)
    await skipsJobs(locks, "2020-05-02")
    assert.deepEqual(await owners(locks), [ "ada", "bob", null, "staff" ])

    assert.equal(await (await start({ ...NIGHTLY, NOW: "2020-05-02T05:00Z", VERSION: "2" })).book("cleo", 3), 201)
    assert.deepEqual(await ledger(), [ "billing", "billing", "release 2", "report", "report" ])
})

test("move: a mark with milliseconds is copied, and a second run finds it there", onUnix, async (t) => {
    const { url, admin, move } = await boxOffice(t), nextUrl = standardUrl(await redis(t))
    for (const name of JOBS)
        await admin.command("SET", `{${PREFIX}${name}/lock.IPC-Mutex-rpm}:period`, "0001588302000123")
    assert.match(await move(url, nextUrl), /^copied the mark of shop:billing/)
    assert.match(await move(url, nextUrl), /^already there: the mark of shop:billing/)
})

test("move: a missing prefix or a second owner changes nothing, and a second run keeps all that is newer", async (t) => {
    const { url, admin, locks, move } = await boxOffice(t), nextUrl = standardUrl(await redis(t)), next = managerAt(t, nextUrl)
    for (const name of [ "billing", "report" ])
        await locks.once(name, { at: new Date("2020-05-01") }, () => {})
    await locks.tryReserve(SEATS.slice(0, 3), HOUR, { owner: "ada" })
    const rival = await next.reserve("seat:3", HOUR)
    await assert.rejects(move(url, nextUrl, ""), /"billing" has no mark: check PREFIX/)
    await assert.rejects(move(url, nextUrl), /"shop:seat:3" has another owner/)
    await move(url, url)
    assert.deepEqual([ await next.lastPeriod("billing"), await rival.release(), await owners(locks) ], [ null, true, [ "ada", "ada", "ada", null ] ])

    await next.reserve("seat:1", 100 * HOUR, { owner: "ada" })
    assert.match(await move(url, nextUrl), /^copied the mark of shop:billing, 2020-05-01[^]*reservation of shop:seat:3\ndone; marks: 2, moved reservations: 3/)
    for (const name of [ "seat:2", "seat:3" ])
        await (await next.reservation(name)).release()
    await next.tryReserve([ "seat:3", "seat:4" ], HOUR, { owner: "bob" })
    const fence = await admin.command("GET", "fence")
    assert.match(await move(url, nextUrl), /^already there[^]*moved reservations: 0/)
    assert.deepEqual(await owners(next), [ "ada", null, "bob", "bob" ])
    assert.ok((await next.reservation("seat:1")).expires - Date.now() > 90 * HOUR)
    assert.ok(await admin.command("GET", "fence") > fence)
})

test("move: a Redis replica takes over a hold, a waiting request, marks and reservations, and hands them back", onUnix, async (t) => {
    const { start, deployJobs, ledger } = await boxOffice(t), options = { config: [ "repl-diskless-sync-delay 0" ] }
    const [ one, other ] = await Promise.all([ redis(t, options), redis(t, options) ]), proxy = await startProxy(one, t)
    // FAILOVER loses no write, so a short grace period serves here.
    const url = one.url("", { ttl: 30, connect_timeout: 30, grace: 1 }, proxy.port), locks = managerAt(t, url)

    await deployJobs({ IPC_MUTEX_URL: url })
    for (const [ seat, from, to ] of [ [ 1, one, other ], [ 2, other, one ] ]) {
        const copy = await start({ ...NIGHTLY, IPC_MUTEX_URL: url, VERSION: `2.${seat}` })
        await copy.ranJobs(locks)
        assert.equal(await copy.book("ada", seat), 201)
        const lock = await locks.lock("subscription:s"), inFlight = copy.deliver(`e${seat}`, "s")
        await copy.waitsFor(locks, lock.name)

        await to.follow(from)
        // The primary counts its replica as online a moment after the replica has the data.
        await copy.until("the replica", async () => (await from.admin.command("INFO", "replication")).includes("state=online"))
        await from.admin.command("FAILOVER", "TO", "127.0.0.1", to.port)
        await copy.until("the promotion", async () => (await to.admin.command("ROLE"))[0] === "master")
        proxy.turnTo(to.port, { keep: true })

        assert.equal(await managerAt(t, standardUrl(to)).tryLock(lock.name), null)
        await copy.stop(lock)
        assert.equal(await inFlight, 204)
    }
    assert.deepEqual(await owners(locks), [ "ada", "ada", null, null ])
    assert.deepEqual(await ledger(), [ "billing", "event e1", "event e2", "release 2.1", "release 2.2", "report" ])
})
