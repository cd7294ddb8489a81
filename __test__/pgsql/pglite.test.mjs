// PGlite serves all connections in one session, so its advisory locks exclude no other process.
// time limit: 300 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { startChild } from "../support/children.mjs"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { returnPort, takePort } from "../support/ports.mjs"
import { pgbouncer, postgres } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { warningsOf } from "../support/warnings.mjs"
import { Mutex } from "../support/world.mjs"
import { manager } from "./managers.mjs"

watchLeaks()
const PROGRAM = new URL("../../node_modules/@electric-sql/pglite-socket/dist/scripts/server.js", import.meta.url)

/** Starts PGlite for test `t`. Resolves with a function that makes managers, each with connections of its own. */
async function pglite (t) {
    const port = await takePort(), child = await startChild(undefined, PROGRAM, [ "--host=127.0.0.1", `--port=${port}`, "--max-connections=20" ])
    atEnd(t, () => child.end().then(() => returnPort(port)))
    await waitFor(() => child.stdout.includes("listening"), { timeout: 120_000, what: () => `PGlite: ${child.stderr}` })
    let count = 0
    return (options) => {
        const url = `postgres://postgres:postgres@127.0.0.1:${port}/postgres?sslmode=disable&ttl=120&connect_timeout=${60 + ++count}`
        const locks = new Mutex.LockManager(url, options)
        atEnd(t, () => locks.close())
        return locks
    }
}

test("advisory locks on PGlite work for one process, and one warning names the table", async (t) => {
    const connect = await pglite(t), warnings = warningsOf(t, "IPC_MUTEX_PGLITE")
    for (const locks of [ connect(), connect() ]) {
        assert.equal(await locks.withLock("a", () => locks.tryLock("a")), null)
        await locks.close()
    }
    await waitFor(() => warnings.length > 0)
    assert.equal(warnings.length, 1)
    assert.match(warnings[0], /^PGlite .*\{ table: true \}/)
})

test("locks in a table on PGlite exclude each other, without that warning", async (t) => {
    const connect = await pglite(t), warnings = warningsOf(t, "IPC_MUTEX_PGLITE")
    const [ one, other ] = [ connect({ table: true }), connect({ table: true }) ]
    assert.equal(await one.withLock("a", () => other.tryLock("a")), null)
    assert.deepEqual(warnings, [])
})

const server = await postgres(after, { database: "postgres" })
await server.admin.query("REVOKE EXECUTE ON FUNCTION pg_catalog.version(), pg_catalog.to_jsonb(anyelement) FROM PUBLIC")

for (const mode of [ undefined, "session", "transaction" ])
    test(`PostgreSQL ${mode ? `behind a ${mode} pooler ` : ""}causes no such warning, and may deny version() and to_jsonb()`, async (t) => {
        const warnings = warningsOf(t, "IPC_MUTEX_PGLITE"), front = mode ? await pgbouncer(t, server, { mode }) : server
        assert.equal(await manager(t, front, { pooler: mode ?? "session" }).withLock("a", () => "done"), "done")
        assert.deepEqual(warnings, [])
    })
