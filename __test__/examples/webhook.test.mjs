// The webhook recipe in three processes, with its data in PostgreSQL, and each step failing and slow. recipes.test.mjs runs it behind Express.
import assert from "node:assert/strict"
import { test } from "node:test"
import pg from "pg"
import { oncePerEvent } from "../../examples/recipes/webhook.mjs"
import { atEnd } from "../support/ending.mjs"
import { postgres } from "../support/servers.mjs"
import { startFleet } from "./recipe-fleet.mjs"

test("the webhook recipe", async (t) => {
    const { user, password, host, port } = (await postgres(t, { database: "postgres", mayCreate: true })).address()
    const database = new pg.Client({ user, password, host, port, database: "postgres" })
    await database.connect()
    atEnd(t, () => database.end())
    await database.query("CREATE TEMPORARY TABLE handled (id text PRIMARY KEY); CREATE TEMPORARY TABLE work (id text)")
    const fleet = await startFleet(t, 3), [ one, other, third ] = fleet

    const sql = (statement) => async (...values) => (await database.query(statement, values)).rowCount
    const has = sql("SELECT FROM handled WHERE id = $1"), add = sql("INSERT INTO handled VALUES ($1)")
    const work = sql("INSERT INTO work VALUES ($1)"), rows = sql("SELECT FROM work")
    const workWithId = sql("WITH event AS (INSERT INTO handled VALUES ($1)) INSERT INTO work VALUES ($1)") // one transaction

    async function handleBy (handle) {
        await database.query("DELETE FROM handled; DELETE FROM work")
        for (const instance of fleet)
            instance.use({ has, add, handle })
    }

    for (const records of [ [], [ "account:1" ] ])
        await t.test(`gives the handler the fencing tokens of the event and of ${records.length} records`, async () => {
            await handleBy(work)
            let lock
            await oncePerEvent(one.locks, { has, add }, "a", async (held) => { lock = held }, records)
            assert.deepEqual([ ...lock.tokens.keys() ], [ ...records, "event:a" ])
            assert.deepEqual([ lock.name, lock.token ], [ "event:a", lock.tokens.get("event:a") ])
        })

    await t.test("accepts the first delivery if the work's transaction stores the id", async () => {
        await handleBy(workWithId)
        assert.deepEqual([ await one.call("deliver", "a"), await other.call("deliver", "a"), await rows() ], [ "handled", "handled", 1 ])
    })

    for (const call of [ "lock 1", "has 1", "handle 1", "has 2" ])
        await t.test(`rejects if ${call} fails, and the transaction commits once`, async () => {
            await handleBy(workWithId)
            one.fail(call)
            assert.deepEqual([ await one.call("deliver", "a"), await other.call("deliver", "a"), await rows() ], [ `${call} failed`, "handled", 1 ])
        })

    await t.test("repeats the work with the same idempotency key if add fails", async () => {
        const keys = []
        await handleBy((id) => keys.push(id))
        one.fail("add 1")
        for (const instance of fleet)
            assert.equal(await instance.call("deliver", "a"), instance === one ? "add 1 failed" : "handled")
        assert.deepEqual(keys, [ "a", "a" ])
    })

    for (const call of [ "has 1", "handle 1", "has 2", "add 1" ])
        await t.test(`makes a duplicate wait during a slow ${call}`, async () => {
            await handleBy(work)
            const slow = one.delay(call), first = one.call("deliver", "a"), resume = await slow, second = other.call("deliver", "a")
            await other.waitsFor("event:a")
            resume()
            assert.deepEqual([ await first, await second, await rows() ], [ "handled", "handled", 1 ])
        })

    await t.test("runs different events for one record one at a time", async () => {
        await handleBy(async (id) => await rows() || work(id))
        const deliver = (instance, id) => instance.call("deliver", id, [ "subscription:42" ])
        const slow = one.delay("handle 1"), first = deliver(one, "a"), resume = await slow, rest = [ deliver(other, "b"), deliver(third, "c") ]
        await Promise.all([ other, third ].map((instance) => instance.waitsFor("subscription:42")))
        resume()
        assert.deepEqual([ await first, ...await Promise.all(rest), await rows() ], [ "handled", "handled", "handled", 1 ])
    })

    for (const [ call, error ] of [ [ "has 1", /ERR_LOCK_LOST/ ], [ "handle 1", /handled_pkey/ ] ])
        await t.test(`commits once if the lock is lost during ${call}`, async () => {
            await handleBy(workWithId)
            const slow = one.delay(call, { isPerformed: call === "has 1" }), first = one.call("deliver", "a"), resume = await slow
            await one.loses("event:a")
            assert.equal(await other.call("deliver", "a"), "handled")
            resume()
            assert.match(await first, error)
            assert.equal(await rows(), 1)
        })

    await t.test("commits once if the process dies after its transaction", async () => {
        await handleBy(workWithId)
        const committed = one.delay("handle 1", { isPerformed: true }), first = assert.rejects(one.call("deliver", "a"), /has ended/)
        await committed
        await Promise.all([ one.child.kill(), first ])
        assert.deepEqual([ await other.call("deliver", "a"), await rows() ], [ "handled", 1 ])
    })
})
