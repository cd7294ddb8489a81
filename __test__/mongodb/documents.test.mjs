// What a standalone MongoDB stores, and the commands that it takes.
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { fewest } from "../support/fewest.mjs"
import { relayed } from "../servers/idle.mjs"
import { checkReadsAfterResets } from "../servers/reset-reads.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { mongodb } from "../support/servers.mjs"
import { COLLECTION } from "../support/servers/mongodb.mjs"
import { waitFor } from "../support/waiting.mjs"
import { HOUR, LONG, cycle, manager, managerAt, names } from "./managers.mjs"

watchLeaks({ grace: 120_000 })
const server = await mongodb(after), { admin } = server
const PERIOD = { at: new Date(1000) }
const HELD = '{"v":1,"held":[{"p":"34908794f30766c7","o":7,"n":1,"ttl":900000,"host":"web-1","pid":14296}],"queue":[]}'

const indexesOf = (database) => waitFor(async () => {
    const { firstBatch } = (await admin.command({ listIndexes: COLLECTION }, database)).cursor
    return firstBatch.length === 3 && firstBatch.slice(1).sort((a, b) => a.name.localeCompare(b.name))
}, { ...LONG, what: "the indexes" })

test("recorded documents count", async (t) => {
    const database = "recorded", version = BigInt(Date.now()) * 1000n, ahead = version + BigInt(HOUR) * 1000n
    await admin.command({ insert: COLLECTION, documents: [
        { _id: "clock" },
        { _id: "lock/foo", version, space: "lock", body: HELD },
        { _id: "mark/a%2F%C3%A9", version: 1577836800000000n, space: "mark", body: "0001577836800000" },
        { _id: "reservation/seat", version, space: "reservation", body: '{"owner":"Ada","ms":3600000}' },
        ...names(9).map((name) => ({ _id: `lock/${name}`, version: ahead, deletedAt: new Date() }))
    ] }, database)
    const locks = manager(t, server, {}, { database }), runs = async (day) => (await locks.once("a/é", { at: new Date(day) }, () => {})).ran
    assert.equal(await locks.tryLock("foo"), null)
    assert.deepEqual((await locks.query()).held.map(({ name, pid, token }) => [ name, pid, token ]), [ [ "foo", 14296, version * 1024n ] ])
    assert.deepEqual([ await runs("2020-01-01"), await runs("2020-01-02") ], [ false, true ])
    assert.equal((await locks.reservation("seat")).owner, "Ada")
    // The deleted documents are from a clock that was ahead.
    for (const some of [ names(1), names(9) ])
        for (const token of await Promise.all(some.map((name) => cycle(locks, name))))
            assert.ok(token > ahead * 1024n)
})

test("lone writes and batches store the same fields, in a collection with two indexes", async (t) => {
    const database = "fresh", locks = manager(t, server, {}, { database })
    const stored = async (name) => {
        const [ { version, ...rest } ] = await admin.documents({ _id: `lock/${name}` }, database)
        assert.ok(Math.abs(Number(version / 1000n) - Date.now()) < HOUR)
        delete rest.write
        return rest
    }
    for (const some of [ [ "lone" ], names(9) ]) {
        const holds = await Promise.all(some.map((name) => locks.lock(name)))
        for (const name of some) {
            const { body, ...rest } = await stored(name), { v, held: [ { pid } ], queue } = JSON.parse(body)
            assert.deepEqual([ rest, v, pid, queue ], [ { _id: `lock/${name}`, space: "lock" }, 1, process.pid, [] ])
        }
        await Promise.all(holds.map((hold) => hold.release()))
        for (const name of some) {
            const { deletedAt, ...rest } = await stored(name)
            assert.deepEqual([ rest, deletedAt instanceof Date ], [ { _id: `lock/${name}` }, true ])
        }
    }
    await locks.once("a/é", PERIOD, () => {})
    assert.deepEqual((await admin.documents({ space: "mark" }, database)).map(({ _id, body }) => [ _id, body ]), [ [ "mark/a%2F%C3%A9", "0000000000001000" ] ])
    assert.deepEqual(await indexesOf(database), [
        { v: 2, name: "list", key: { space: 1, _id: 1 }, partialFilterExpression: { space: { $exists: true } } },
        { v: 2, name: "purge", key: { deletedAt: 1 }, sparse: true, expireAfterSeconds: 600 }
    ])
    await waitFor(async () => (await admin.documents({ _id: "clock" }, database)).length === 1, { ...LONG, what: "the clock" })
})

test("names, labels and owners that look like operators or paths stay text", async (t) => {
    const texts = [ "$body", "$$ROOT", "$version", "a.b", "a", "A", "á", "a ", ".*", "clock", "_id", '{"$ne":null}', "🔒", ...names(2, "x".repeat(3500)) ]
    const where = { database: "texts" }, other = manager(t, server, {}, where)
    const locks = managerAt(t, server.uri({ ttl: 500, connect_timeout: 60 }, where), { label: "$$NOW" })
    async function use (name, period) {
        await locks.withLock(name, async () => {
            assert.equal(await other.tryLock(name), null)
            assert.deepEqual((await other.query()).held.filter((each) => each.name === name).map(({ label }) => label), [ "$$NOW" ])
        })
        const booked = await locks.tryReserve(name, HOUR, { owner: "$body" }), at = new Date(period)
        assert.deepEqual([ (await other.reservation(name)).owner, await booked.release() ], [ "$body", true ])
        assert.deepEqual([ (await locks.once(name, { at }, () => {})).ran, (await other.once(name, { at }, assert.fail)).ran ], [ true, false ])
    }
    for (const name of texts)
        await use(name, 1000)
    await Promise.all(texts.map((name) => use(name, 2000)))
})

test("racing processes create the collection again after it was dropped", async (t) => {
    const database = "raced", three = () => names(3).map(() => manager(t, server, {}, { database })), all = three()
    // With a clock, nobody is still preparing the old collection when it is dropped.
    await admin.command({ insert: COLLECTION, documents: [ { _id: "clock" } ] }, database)
    const before = await Promise.all(all.map((locks) => cycle(locks)))
    await admin.command({ drop: COLLECTION }, database)
    const tokens = await Promise.all([ ...all, ...three() ].map((locks) => cycle(locks)))
    assert.ok(before.every((earlier) => tokens.every((token) => earlier < token)))
    await indexesOf(database)
})

test("a free lock and its release take two round trips, which concurrent calls share", async (t) => {
    const { locks, proxy } = await relayed(t, server, (port) => manager(t, server, {}, port))
    await cycle(locks)
    await indexesOf()
    proxy.delay(20)
    assert.equal(await fewest(3, () => proxy.roundTrips(() => cycle(locks))), 2)
    const trips = await fewest(32, () => proxy.roundTrips(() => Promise.all(names(64).map((name) => cycle(locks, name)))))
    assert.ok(trips < 32, `${trips} round trips for 128 writes`)
})

test("query() reads beyond a page of 1,000 documents, and beyond a reply of 16 MiB", async (t) => {
    const database = "long", all = names(1100), version = BigInt(Date.now()) * 1000n, body = HELD + " ".repeat(17_000)
    for (const some of [ all.slice(0, 550), all.slice(550) ])
        await admin.command({ insert: COLLECTION, documents: some.map((name) => ({ _id: `lock/${name}`, version, space: "lock", body })) }, database)
    assert.deepEqual((await manager(t, server, {}, { database }).query()).held.map(({ name }) => name).sort(), all.sort())
})

test("a read survives the reset of an idle connection", (t) => checkReadsAfterResets(t, server))
