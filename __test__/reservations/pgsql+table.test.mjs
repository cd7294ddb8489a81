// time limit: 600 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { worldOf } from "../jobs/world.mjs"
import { manager } from "../support/manager/world.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { postgresTable } from "../support/servers.mjs"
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
