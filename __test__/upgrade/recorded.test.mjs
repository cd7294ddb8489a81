// Marks and semaphores as 2.0.0-beta.2 stored them: the job "a/é" has run on 1 January 2020, and a process holds 2 of 5 permits of "foo".
// The last tests restore the recordings of later releases.
import assert from "node:assert/strict"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { test } from "node:test"
import { LockManager } from "../../index.mjs"
import { PATIENT } from "../support/world.mjs"
import { PgClient } from "../support/clients/pg.mjs"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { base64, consul, etcd, postgres, redis } from "../support/servers.mjs"
import { testRecordings } from "./recordings/replay.mjs"

watchLeaks()

const MARK = "0001577836800000", NEXT_MARK = "0001577923200000"
const OWNER = "34908794f30766c7b68e1df056d6857f-7"
const INFO = { mode: "shared", weight: 2, permits: 5, host: "web-1", pid: 14296, thread: 0, label: "nightly job", since: 1798575159823 }

function manager (t, url) {
    const locks = new LockManager(url)
    atEnd(t, () => locks.close())
    return locks
}

async function checkMark (locks, read) {
    const runs = async (day) => (await locks.once("a/é", { at: new Date(day) }, () => {})).ran
    assert.deepEqual([ await runs("2020-01-01"), await runs("2020-01-02"), await read() ], [ false, true, NEXT_MARK ])
}

async function checkPermits (locks) {
    const semaphore = locks.semaphore("foo", { permits: 5 })
    assert.deepEqual((await semaphore.query()).held.map(({ weight, permits, pid }) => [ weight, permits, pid ]), [ [ 2, 5, INFO.pid ] ])
    assert.equal(await semaphore.tryLock({ weight: 4 }), null)
    await (await semaphore.tryLock({ weight: 3 })).release()
    assert.equal(await semaphore.tryLock({ weight: 4 }), null)
}

const valueOf = async (admin, wanted) => (await admin.keys()).find(({ key }) => key === wanted).value

test("lpm: a recorded mark counts, and the next one has its form", async (t) => {
    const folder = lockFolder(t), file = join(folder, "period-0abedf87-8503-5c08-a87b-5a602d5cf85c")
    writeFileSync(file, MARK)
    await checkMark(manager(t, `lpm:?dir=${encodeURIComponent(folder)}`), () => readFileSync(file, "utf8"))
})

test("lpm: a run that 2.4.0 stored is read", async (t) => {
    const folder = lockFolder(t), period = 1577836800000, startedAt = 1798764817168, endedAt = 1798764817175
    const body = { period, startedAt, token: "1798764817160000001", host: "web-1", pid: 17295, outcome: "succeeded", endedAt, lastSuccess: endedAt }
    writeFileSync(join(folder, "run-0abedf87-8503-5c08-a87b-5a602d5cf85c"), `a%2F%C3%A9 1798764817178001 1798764817178 ${JSON.stringify(body)}\n`)
    writeFileSync(join(folder, "runs"), "1798764817178001")
    const run = await manager(t, `lpm:?dir=${encodeURIComponent(folder)}`).lastRun("a/é")
    assert.deepEqual([ run.state, run.host, run.pid ], [ "succeeded", "web-1", 17295 ])
    assert.deepEqual([ run.period, run.startedAt, run.endedAt, run.lastSuccess ].map(Number), [ period, startedAt, endedAt, endedAt ])
})

test("lpm: a plan that 2.5.0 stored is read, and its missed time is made up", async (t) => {
    const folder = lockFolder(t), pattern = { cron: "0 3 * * *", timeZone: "Asia/Tokyo" }, body = { ...pattern, since: 1577880000211, mark: 0 }
    writeFileSync(join(folder, "run-6597e82c-68b3-5dd6-9583-d88e22726bd5"), `a%2F%C3%A9%plan 1798799589348001 1798799589348 ${JSON.stringify(body)}\n`)
    writeFileSync(join(folder, "runs"), "1798799589348001")
    const locks = manager(t, `lpm:?dir=${encodeURIComponent(folder)}`), missed = new Date("2020-01-02T03:00+09:00")
    assert.deepEqual(await locks.nextRun("a/é"), missed)
    const stop = new AbortController()
    await locks.schedule("a/é", { ...pattern, catchUp: "each", maxDelay: Date.now(), signal: stop.signal }, () => stop.abort())
    assert.deepEqual(await locks.lastPeriod("a/é"), missed)
})

test("Redis: a recorded mark and recorded permits count", async (t) => {
    const server = await redis(t), { admin } = server, locks = manager(t, server.url("", PATIENT))
    const mark = "{a%2F%C3%A9/lock.IPC-Mutex-rpm}:period", main = "%permits%foo/lock.IPC-Mutex-rpm"
    await admin.command("SET", mark, MARK)
    await checkMark(locks, () => admin.command("GET", mark))
    await admin.command("SET", main, "ipc-mutex:s", "PX", 600_000)
    await admin.command("ZADD", `{${main}}:readers`, Date.now() + 600_000, OWNER)
    await admin.command("HSET", `{${main}}:info`, OWNER, `s 1 60000 - 1798575210062487 ${JSON.stringify(INFO)}`)
    await checkPermits(locks)
})

test("PostgreSQL: a recorded mark and recorded permits count", async (t) => {
    const server = await postgres(t, { database: "postgres", marks: true }), { admin, host, port, user } = server, locks = manager(t, server.url("", PATIENT))
    await admin.query("INSERT INTO ipc_mutex_marks VALUES ('a%2F%C3%A9', 1577836800000)")
    await checkMark(locks, async () => String(await admin.query("SELECT lpad(period::text, 16, '0') FROM ipc_mutex_marks")))
    const holder = new PgClient({ host, port }, { user, database: "postgres", application: "ipc-mutex web-1 14296 #a19e 0 nightly job" })
    atEnd(t, () => holder.disconnect())
    await holder.query("SELECT pg_advisory_lock(-4490242605597580287), pg_advisory_lock(-4490242605597580286), pg_advisory_lock_shared(-1045466077, 1053698)")
    await checkPermits(locks)
})

test("etcd: a recorded mark and recorded permits count", async (t) => {
    const server = await etcd(t), { admin } = server, locks = manager(t, server.url("", PATIENT))
    const mark = "IPC-Mutex-RPM-a%2F%C3%A9-period", lease = "5130555646304529844"
    await admin.put(mark, MARK)
    await checkMark(locks, () => valueOf(admin, mark))
    await admin.call("/v3/lease/grant", { ID: lease, TTL: 600 })
    for (const [ key, value ] of [ [ "lock", { mode: "shared" } ], [ `readers/${OWNER}-0000`, { ...INFO, owner: OWNER } ] ])
        await admin.call("/v3/kv/put", { key: base64(`IPC-Mutex-RPM-%permits%foo-${key}`), value: base64(JSON.stringify(value)), lease })
    await checkPermits(locks)
})

test("Consul: a recorded mark and recorded permits count", async (t) => {
    const server = await consul(t), { admin } = server, locks = manager(t, server.url("", PATIENT))
    const write = (Verb, key, value, Session) => admin.call("PUT", "/v1/txn", [ { KV: { Verb, Key: `IPC-Mutex-RPM/${key}`, Value: base64(value), Session } } ])
    await write("set", "a%2F%C3%A9/period", MARK)
    await checkMark(locks, () => valueOf(admin, "IPC-Mutex-RPM/a%2F%C3%A9/period"))
    const create = async () => (await admin.call("PUT", "/v1/session/create", { LockDelay: "0s", NodeChecks: [] })).ID
    const own = await create(), leads = await create(), session = await create(), ttl = 600_000
    await write("lock", own, JSON.stringify({ fence: 1, host: INFO.host, leads, pid: INFO.pid, ttl }), own)
    await write("lock", "%permits%foo/leader", JSON.stringify({ readers: `${OWNER}/0`, unbroken: null }), session)
    const record = { owner: OWNER, session, ttl, leads, process: `IPC-Mutex-RPM/${own}`, ...INFO }
    await write("lock", `%permits%foo/readers/${OWNER}-0000`, JSON.stringify(record), own)
    await checkPermits(locks)
})

testRecordings("redis", "redis-evicting", "pgsql", "pgsql+table", "consul", "etcd")
