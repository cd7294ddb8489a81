// time limit: 600 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { manager } from "../support/manager/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { draining } from "../manager/draining.mjs"
import { leading } from "../manager/leading.mjs"
import { pgbouncer, postgres } from "../support/servers.mjs"
import { suite, urlOf } from "./suite.mjs"

watchLeaks()
const [ direct, behind ] = [ await postgres(after, { database: "postgres", marks: true }), await postgres(after, { database: "postgres", marks: true }) ]
const pooler = await pgbouncer(after, behind, { config: [ "default_pool_size = 20" ], parameters: { pooler: "transaction" } })
suite("pgsql", urlOf(direct))
suite("pgbouncer, both keys", urlOf(pooler, { lock_key: "both", max_connections: 8 }), { more: [ draining, leading ], canSteal: false })

for (const [ name, front, server ] of [ [ "pgsql", direct, direct ], [ "pgbouncer", pooler, behind ] ])
    test(`${name}: the statements in the errors are all that once() needs`, async (t) => {
        const locks = manager(t, { url: urlOf(front, { marks: "public.Jobs" }) })
        const run = () => locks.once("a b", { at: new Date(1_234_000), retry: true }, () => {})
        const obey = async (code) => {
            const error = await run().then(assert.fail, (thrown) => thrown)
            assert.equal(error.code, code)
            await server.admin.query(/(CREATE|GRANT) .*/.exec(error.message)[0])
        }
        assert.equal(await locks.lastPeriod("a b"), null)
        await obey("ERR_SERVER")
        await run()
        await server.admin.query(`REVOKE ALL ON "Jobs" FROM "${server.user}"`)
        await assert.rejects(locks.lastPeriod("a b"), { code: "ERR_AUTH", message: /GRANT SELECT ON / })
        await obey("ERR_AUTH")
        await run()
        assert.deepEqual([ await locks.lastPeriod("a b"), await locks.lastPeriod("other") ], [ new Date(1_234_000), null ])
        assert.deepEqual(await server.admin.query("SELECT id, period FROM \"Jobs\""), [ [ "a%20b", "1234000" ] ])
    })

test("a schedule without a table of marks is told of both remedies", async (t) => {
    const locks = manager(t, { url: urlOf(await postgres(t, { database: "postgres", mayCreate: true })) })
    let call
    const error = await new Promise((onError) => call = locks.schedule("report", { cron: "@every 1s", onError }, () => onError()))
    await Promise.all([ locks.shutdown(), call ])
    assert.equal(error.code, "ERR_SERVER")
    assert.match(error.message, /^jobs need a table: .*\{ table: true \}.* CREATE TABLE IF NOT EXISTS "ipc_mutex_marks" /)
})

test("the parameter marks takes only the name of a table", (t) => {
    for (const marks of [ "", "a.b.c", "a\"b", "a;b", "x".repeat(64) ])
        assert.throws(() => manager(t, { url: urlOf(direct, { marks }) }), { code: "ERR_INVALID_URL", message: /marks/ })
})
