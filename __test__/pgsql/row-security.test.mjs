// Row-level security refuses with the SQLSTATE of a missing privilege, but no GRANT ends that refusal.
// time limit: 300 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { watchLeaks } from "../support/leaks.mjs"
import { postgres } from "../support/servers.mjs"
import { freshId, rejection } from "../support/world.mjs"
import { manager } from "./managers.mjs"

watchLeaks()
const server = await postgres(after, { database: "postgres", marks: true }), { admin } = server
await admin.query(`CREATE SCHEMA ipc_mutex; GRANT USAGE ON SCHEMA ipc_mutex TO PUBLIC;
    CREATE TABLE ipc_mutex.records (key text COLLATE "C" PRIMARY KEY, id text NOT NULL, version bigint NOT NULL, written_at bigint NOT NULL,
        body text, deleted_at bigint)`)

const runJob = (locks) => locks.once(freshId(), { every: 60_000 }, () => {})
const USES = [
    [ "a lock in a table", "ipc_mutex.records", (t) => manager(t, server, {}, { table: true }).withLock(freshId(), () => {}) ],
    [ "a job in a table", "ipc_mutex.records", (t) => runJob(manager(t, server, {}, { table: true })) ],
    [ "a job with advisory locks", "ipc_mutex_marks", (t) => runJob(manager(t, server)) ],
    [ "a job with pooler=transaction", "ipc_mutex_marks", (t) => runJob(manager(t, server, { pooler: "transaction" })) ]
]

for (const [ what, table, use ] of USES) {
    const secure = () => admin.query(`GRANT ALL ON ${table} TO PUBLIC; ALTER TABLE ${table} ENABLE ROW LEVEL SECURITY;
        DROP POLICY IF EXISTS every_row ON ${table}`)

    test(`${what} names row-level security, and advises no GRANT`, async (t) => {
        await secure()
        const { code, message, cause } = await rejection(use(t))
        assert.equal(code, "ERR_AUTH")
        assert.match(message, /row-level security/)
        assert.doesNotMatch(message, /GRANT/)
        assert.match(cause.message, /row-level security policy for table/)
    })

    test(`${what} works under a permissive policy`, async (t) => {
        await secure()
        await admin.query(`CREATE POLICY every_row ON ${table} USING (true)`)
        await use(t)
    })

    test(`${what} advises the GRANT that its role lacks`, async (t) => {
        await secure()
        await admin.query(`REVOKE ALL ON ${table} FROM PUBLIC`)
        const { code, message } = await rejection(use(t))
        assert.equal(code, "ERR_AUTH")
        assert.match(message, /GRANT SELECT/)
    })
}
