// A vacuum has found a large table nearly empty, and the table has grown again since. The server counts the pages that each statement reads.
// time limit: 600 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { readFile } from "node:fs/promises"
import { join } from "node:path"
import { PATIENT } from "../support/world.mjs"
import { LockManager } from "../support/manager/world.mjs"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { postgres } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { manager, many, tokenOf } from "./world.mjs"

watchLeaks()
const server = await postgres(after, { database: "postgres", mayCreate: true, marks: true, config: [ "shared_preload_libraries = 'pg_stat_statements'" ] })
const { admin } = server
await admin.query("CREATE EXTENSION pg_stat_statements")

/** With keys of 200 bytes, the table and each index have over 500 pages. */
const ROWS = "(SELECT n, n || repeat('x', 200) AS id FROM generate_series(1, 20000) n) numbered"
const MAX_PAGES_PER_CALL = 150

/** Leaves `table` with the rows of `fill`, and with statistics that show `kept` rows. */
async function mislead (table, fill, kept) {
    await admin.query(`TRUNCATE ${table}; ${fill}; DELETE FROM ${table} WHERE ctid <> ALL(ARRAY(SELECT ctid FROM ${table} LIMIT ${kept}))`)
    await admin.query(`VACUUM (ANALYZE, TRUNCATE false) ${table}`)
    await admin.query(`${fill} ON CONFLICT DO NOTHING`)
}

async function assertCheap (calls, work) {
    await admin.query("SELECT pg_stat_statements_reset()")
    await work()
    // PostgreSQL counts compilations from version 15 on.
    const [ [ pages, compiled ] ] = await admin.query(`SELECT sum(shared_blks_hit + shared_blks_read), COALESCE(sum((to_jsonb(s) ->> 'jit_functions')::int), 0)
        FROM pg_stat_statements s WHERE userid = 'tester'::regrole`)
    assert.ok(pages > 0 && pages / calls <= MAX_PAGES_PER_CALL, `${pages} pages for ${calls} calls`)
    assert.equal(Number(compiled), 0)
}

for (const kept of [ 0, 1, 2, 5 ]) {
    test(`locks find their rows by an index if the statistics show ${kept} rows`, async (t) => {
        const locks = manager(t, server, { ttl: 600, idle_timeout: 0 }), future = Date.now() + 3_600_000
        await locks.withLock("first", tokenOf)
        await mislead("ipc_mutex.records", `INSERT INTO ipc_mutex.records SELECT 'lock/' || id, id, 1, 1, NULL, ${future} + n FROM ${ROWS}`, kept)
        await assertCheap(1, () => locks.query())
        for (const width of [ 1, 2, 300 ])
            await assertCheap(width, () => many(width, (at) => locks.withLock(`order:${width}:${at}`, tokenOf)))

        await admin.query(`UPDATE ipc_mutex.records SET deleted_at = 1 WHERE deleted_at BETWEEN ${future + 1} AND ${future + 100}`)
        await assertCheap(100, () => manager(t, server).open())
        assert.deepEqual(await admin.query("SELECT key FROM ipc_mutex.records WHERE deleted_at = 1"), [])
    })

    test(`jobs on advisory locks find their marks by the index if the statistics show ${kept} rows`, async (t) => {
        const locks = new LockManager(server.url("", { ...PATIENT, idle_timeout: 0 }))
        const once = (name) => locks.once(name, { at: new Date("2026-01-01") }, () => {})
        atEnd(t, () => locks.close())
        await once(`first:${kept}`)
        await mislead("ipc_mutex_marks", `INSERT INTO ipc_mutex_marks SELECT id, 1 FROM ${ROWS}`, kept)
        for (const width of [ 5, 300 ])
            await assertCheap(width, () => many(width, (at) => once(`job:${width}:${at}`)))
    })
}

test("a large batch of swaps does not compare each key with each row", async (t) => {
    const config = [ "shared_preload_libraries = 'auto_explain'", "auto_explain.log_min_duration = 0" ]
    const explaining = await postgres(t, { database: "postgres", mayCreate: true, config }), locks = manager(t, explaining)
    const joins = await waitFor(async () => {
        await many(500, (at) => locks.withLock(`order:${at}`, tokenOf))
        return (await readFile(join(explaining.folder, "log"), "utf8")).match(/(Hash|Merge|Nested Loop) (Left|Right) Join/g)
    }, { timeout: 120_000, what: "a large batch" })
    assert.deepEqual(joins.filter((kind) => kind.startsWith("Nested Loop")), [])
})
