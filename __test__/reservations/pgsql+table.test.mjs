// time limit: 600 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { Sweeper } from "../../lib/reservations/sweeper.js"
import { worldOf } from "../jobs/world.mjs"
import { manager } from "../support/manager/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { postgresTable } from "../support/servers.mjs"
import { limitPostgres, recoversWhenFull } from "./full.mjs"
import { network } from "./network.mjs"
import { HOUR, suite } from "./suite.mjs"
import { sweeping } from "./sweeping.mjs"

watchLeaks()
const server = await postgresTable(after), world = { ...worldOf(server), reachesProcesses: true }
suite("a table of PostgreSQL", world, [ network, sweeping ])

test("the record has its documented key and body", async (t) => {
    const { token } = await manager(t, world).tryReserve("foo", HOUR, { owner: "a" })
    const rows = await server.admin.query("SELECT id, version, body FROM ipc_mutex.records WHERE key = 'reservation/foo'")
    assert.deepEqual(rows, [ [ "foo", String(token), "{\"owner\":\"a\",\"ms\":3600000}" ] ])
})

recoversWhenFull("a table of PostgreSQL", async (t) => {
    const own = await postgresTable(t), url = worldOf(own).url("")
    return { url, write: await limitPostgres(own, url) }
}, { lock: "ERR_SERVER", try: "ERR_SERVER", reservation: "ERR_SERVER", interrupt: "ERR_SERVER", job: "ERR_SERVER" })

test("only the code of a full disk starts a sweep, whatever the words of a refusal", async (t) => {
    const locks = manager(t, worldOf(server, { table: "ipc_mutex.refusing" })), sweeps = t.mock.method(Sweeper.prototype, "makeRoom", () => {}).mock
    await locks.open()
    for (const [ code, count ] of [ [ "check_violation", 0 ], [ "out_of_memory", 0 ], [ "disk_full", 1 ] ]) {
        await server.admin.query(`CREATE OR REPLACE FUNCTION ipc_mutex.refuse () RETURNS trigger LANGUAGE plpgsql
            AS $$ BEGIN RAISE 'No space left on device' USING ERRCODE = '${code}'; END $$;
            CREATE OR REPLACE TRIGGER refuse BEFORE INSERT ON ipc_mutex.refusing FOR EACH ROW EXECUTE FUNCTION ipc_mutex.refuse()`)
        await assert.rejects(locks.tryReserve("foo", HOUR), { code: "ERR_SERVER" })
        assert.equal(sweeps.callCount(), count, code)
    }
})
