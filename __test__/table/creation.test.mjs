// The table's creation harms nobody unannounced.
// time limit: 300 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { rejection } from "../support/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { pgbouncer, postgres } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { warningsOf } from "../support/warnings.mjs"
import { manager, many, tokenOf } from "./world.mjs"

watchLeaks()
const server = await postgres(after, { database: "postgres", mayCreate: true }), { admin } = server
const exists = async (schema) => (await admin.query(`SELECT 1 FROM pg_tables WHERE schemaname = '${schema}'`)).length > 0

test("only the client that creates the table warns", async (t) => {
    // A process shows one such warning for each address.
    const [ creator, later ] = [ await pgbouncer(t, server), await pgbouncer(t, server) ], warnings = warningsOf(t, "IPC_MUTEX_TABLE_CREATED")
    for (const front of [ creator, later ])
        await many(3, () => manager(t, front, { table: "announced.locks" }).withLock("a", tokenOf))
    await waitFor(() => warnings.length > 0)
    assert.equal(warnings.length, 1)
    assert.match(warnings[0], /"announced"\."locks".*docs\/postgresql\.md#living-with-the-table/)
})

const [ [ version ] ] = await admin.query("SHOW server_version_num")

for (const [ schema, scope, skip ] of [ [ "whole", "ALL TABLES" ], [ "part", "TABLES IN SCHEMA part", version < 150_000 ] ])
    test(`a publication FOR ${scope} prevents the creation, but not the use`, { skip }, async (t) => {
        await admin.query(`CREATE SCHEMA ${schema} AUTHORIZATION ${server.user}; CREATE PUBLICATION reports FOR ${scope}`)
        t.after(() => admin.query("DROP PUBLICATION reports"))
        const locks = manager(t, server, { table: `${schema}.locks` }), { code, message } = await rejection(locks.lock("a"))
        assert.equal(code, "ERR_SERVER")
        assert.match(message, /publication "reports".*on the subscribers first/)
        assert.equal(await exists(schema), false)
        await admin.query(message.split("run: ")[1])
        assert.ok(await locks.withLock("a", tokenOf))
    })

test("a publication of other tables is no obstacle", async (t) => {
    await admin.query("CREATE TABLE orders (id int PRIMARY KEY); CREATE PUBLICATION some_tables FOR TABLE orders")
    assert.ok(await manager(t, server, { table: "beside.locks" }).withLock("a", tokenOf))
})

test("behind a pooler in statement mode, the table is created, also after it was dropped", async (t) => {
    const pooler = await pgbouncer(t, server, { mode: "statement" }), all = await many(4, () => manager(t, pooler, { table: "pooled.locks" }))
    assert.equal((await Promise.all(all.map((locks) => locks.tryLock("first")))).filter(Boolean).length, 1)
    assert.doesNotMatch(pooler.daemons[0].output, /not allowed in statement pooling/)
    await admin.query("DROP SCHEMA pooled CASCADE")
    assert.ok(await all[0].withLock("second", tokenOf))
})

test("behind a pooler in statement mode, a missing right is named", async (t) => {
    await admin.query("CREATE SCHEMA closed; GRANT USAGE ON SCHEMA closed TO PUBLIC")
    const locks = manager(t, await pgbouncer(t, server, { mode: "statement" }), { table: "closed.locks" })
    const { code, message } = await rejection(locks.open())
    assert.equal(code, "ERR_AUTH")
    await admin.query(message.split("run: ")[1])
    assert.ok(await locks.withLock("a", tokenOf))
})

test("lastPeriod() creates no table, and finds the one that a job creates later", async (t) => {
    const [ monitor, worker ] = await many(2, () => manager(t, server, { table: "monitored.locks" })), at = new Date("2020-01-01")
    assert.deepEqual([ await many(2, () => monitor.lastPeriod("report")), await exists("monitored") ], [ [ null, null ], false ])
    await worker.once("report", { at }, () => {})
    assert.deepEqual(await monitor.lastPeriod("report"), at)
})
