// Advisory locks keep their reservations in the table of the same database.
// time limit: 600 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { tableUrl } from "../../lib/clients/table.js"
import { worldOf } from "../jobs/world.mjs"
import { fresh, manager } from "../support/manager/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { noLeftovers, pgbouncer, postgres } from "../support/servers.mjs"
import { limitPostgres, recoversWhenFull } from "./full.mjs"
import { HOUR, suite } from "./suite.mjs"

watchLeaks()
const OWNED = { database: "postgres", mayCreate: true }
const server = await postgres(after, OWNED), world = { ...worldOf(server), reachesProcesses: true }
const pooler = await pgbouncer(after, await postgres(after, OWNED), { parameters: { pooler: "transaction" } })
suite("advisory locks", world)
suite("behind a transaction pooler", worldOf(pooler, { lock_key: "both" }))

test("a manager with advisory locks and one with the table see the same reservations, also in a table of another name", async (t) => {
    for (const parameters of [ {}, { table: "other.records" } ]) {
        const named = worldOf(server, parameters), name = fresh(), { token } = await manager(t, named).tryReserve(name, HOUR)
        assert.equal((await manager(t, named, { table: true }).reservation(name)).token, token)
    }
})

test("locks alone create no table, and close() ends the connections of reservations", async (t) => {
    const own = await postgres(t, OWNED), locks = manager(t, worldOf(own))
    const hasTable = async () => (await own.admin.query("SELECT FROM pg_tables WHERE schemaname = 'ipc_mutex'")).length > 0
    await locks.withLock("foo", () => {})
    assert.equal(await hasTable(), false)
    await (await locks.tryReserve("foo", HOUR)).release()
    assert.equal(await hasTable(), true)
    await locks.close()
    await noLeftovers(own)
})

recoversWhenFull("the table of advisory locks", async (t) => {
    const own = await postgres(t, OWNED), url = worldOf(own).url(""), recordsUrl = tableUrl(url)
    return { url, recordsUrl, write: await limitPostgres(own, recordsUrl) }
}, { reservation: "ERR_SERVER", interrupt: "ERR_SERVER" })
