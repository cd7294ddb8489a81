// A database whose default privileges open each new table to the roles of a public API, as on Supabase.
// time limit: 300 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { run } from "../cli/programs.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { postgres } from "../support/servers.mjs"
import { freshId, rejection } from "../support/world.mjs"
import { manager } from "./managers.mjs"

watchLeaks()
const server = await postgres(after, { database: "postgres" }), { admin } = server
const STRANGERS = [ "public", "anon", "authenticated" ]
await admin.query(`CREATE ROLE anon; CREATE ROLE authenticated LOGIN; GRANT ALL ON SCHEMA public TO PUBLIC;
    ALTER DEFAULT PRIVILEGES FOR ROLE support, tester GRANT ALL ON TABLES TO ${STRANGERS}`)

const runJob = async (locks, name = freshId()) => (await locks.once(name, { at: new Date(1000) }, () => {})).ran
const withRights = async (table) => (await admin.query(`SELECT who FROM unnest('{${STRANGERS}}'::name[]) who
    WHERE has_table_privilege(who, '${table}', 'SELECT, INSERT, UPDATE, DELETE, TRUNCATE, REFERENCES, TRIGGER')`)).flat()

for (const [ table, parameters, options ] of [
    [ "ipc_mutex_marks", {} ],
    [ "public.pooled", { marks: "public.pooled", pooler: "transaction" } ],
    [ "public.locks", { table: "public.locks" }, { table: true } ]
])
    test(`${table}: the printed SQL leaves strangers no right, and a table that they can write is refused`, async (t) => {
        const url = server.url("", parameters).replace("pgsql", options ? "pgsql+table" : "pgsql")
        await admin.query((await run(t, "ipc-mutex", [ "schema", url ])).stdout)
        assert.deepEqual(await withRights(table), [])
        for (const [ right, role ] of [ [ "INSERT", "anon" ], [ "DELETE", "authenticated" ], [ "UPDATE", "PUBLIC" ] ]) {
            await admin.query(`GRANT ${right} ON ${table} TO ${role}`)
            const locks = manager(t, server, parameters, options), name = freshId(), { code, message } = await rejection(runJob(locks, name))
            assert.equal(code, "ERR_SERVER")
            assert.match(message, new RegExp(`run: REVOKE ALL ON .*${role}`))
            await admin.query(message.split("run: ")[1])
            assert.equal(await runJob(locks, name), true)
        }
        await admin.query(`GRANT SELECT ON ${table} TO PUBLIC`)
        assert.equal(await runJob(manager(t, server, parameters, options)), true)
    })

test("marks in a schema that does not exist yet count as none, and a job's error has the SQL", async (t) => {
    const locks = manager(t, server, { marks: "later.marks" })
    assert.equal(await locks.lastPeriod("job"), null)
    await admin.query((await rejection(runJob(locks))).message.split("or run ")[1])
    assert.equal(await runJob(locks), true)
})

test("a table that the package creates leaves strangers no right", async (t) => {
    assert.equal(await runJob(manager(t, server, { table: "public.created" }, { table: true })), true)
    assert.deepEqual(await withRights("public.created"), [])
})

test("rights count only in a schema that the stranger may use, and not for the URL's own role", async (t) => {
    await admin.query(`CREATE SCHEMA own; GRANT USAGE ON SCHEMA own TO tester; CREATE TABLE own.marks (id text PRIMARY KEY, period bigint NOT NULL);
        CREATE TABLE api_marks (LIKE own.marks INCLUDING ALL); REVOKE ALL ON api_marks FROM PUBLIC, anon`)
    assert.equal(await runJob(manager(t, server, { marks: "own.marks" })), true)
    const asApi = { url: (id, parameters) => server.url(id, parameters, { user: "authenticated" }) }
    assert.equal(await runJob(manager(t, asApi, { marks: "api_marks" })), true)
})
