// once() on advisory locks, when the server crashes while a mark is written. It then gives the id of that transaction to another.
// time limit: 600 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { freshId } from "../support/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { manager } from "./managers.mjs"
import { pgbouncer, postgres, waitFor } from "./patient.mjs"

watchLeaks()
const server = await postgres(after, { database: "postgres", marks: true })
const bouncer = await pgbouncer(after, server, { config: [ "default_pool_size = 20", "server_login_retry = 1" ] })
const sql = (text) => server.admin.query(text)
const PERIOD = { at: new Date(1000), timeout: 300_000 }

// A write of a mark waits while the gate has a row. A crash empties an unlogged table.
await sql(`CREATE UNLOGGED TABLE gate (); GRANT ALL ON gate TO PUBLIC;
    CREATE FUNCTION wait_at_gate () RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        WHILE EXISTS (SELECT FROM gate) LOOP PERFORM pg_sleep(0.01); END LOOP; RETURN NEW; END $$;
    CREATE TRIGGER early BEFORE INSERT ON ipc_mutex_marks FOR EACH ROW EXECUTE FUNCTION wait_at_gate()`)
const atGate = () => waitFor(async () => Number(await sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'")) === 1)

/** When one of its processes is killed, the server recovers as from a crash, but keeps its time of start. */
async function killProcess () {
    const [[ pid ]] = await sql("SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
    process.kill(Number(pid), "SIGKILL")
    await waitFor(() => sql("SELECT count(*) FROM gate").then((count) => Number(count) === 0, () => server.admin.disconnect()))
}

for (const [ pooler, front, crash ] of [[ "session", server, () => server.restart({ kill: true }) ], [ "transaction", bouncer, killProcess ]])
    test(`pooler=${pooler}: a call does not take another's mark for its own after a crash`, async (t) => {
        const proxy = await startProxy(front, t), name = freshId()
        await sql("INSERT INTO gate DEFAULT VALUES")
        const locks = manager(t, front, { pooler }, { port: proxy.port })
        const call = assert.rejects(locks.once(name, PERIOD, () => {}), { code: "ERR_LOCK_LOST" })
        await atGate()
        proxy.freeze()
        await crash()
        // What another process writes before it runs the job.
        await sql(`INSERT INTO ipc_mutex_marks VALUES ('${name}', 1000); SELECT FROM ipc_mutex_marks WHERE id = '${name}' FOR NO KEY UPDATE`)
        proxy.reset()
        await proxy.pass()
        await call
    })
