// What docs/troubleshooting.md advises for restoring a backup of PostgreSQL, with the real pg_dump and pg_restore.
import assert from "node:assert/strict"
import { execFile } from "node:child_process"
import { dirname, join } from "node:path"
import { test } from "node:test"
import { promisify } from "node:util"
import { watchLeaks } from "../support/leaks.mjs"
import { lockFolder } from "../support/lock-folder.mjs"
import { postgresTable } from "../support/servers.mjs"
import { onUnix } from "../support/systems.mjs"
import { manager } from "../table/world.mjs"

watchLeaks()

const MAIL = { at: new Date(0) }, DAY = 24 * 3_600_000

/** A server whose backup has a mark and a reservation, which the server itself has lost since. */
async function backedUp (t) {
    const server = await postgresTable(t), { binaries, folder, port } = server.behind, dump = join(lockFolder(t), "dump")
    const tool = (name, ...options) =>
        promisify(execFile)(join(dirname(binaries.initdb), name), [ "-h", folder, "-p", String(port), "-U", "support", "-d", "postgres", ...options ])
    const first = manager(t, server)
    await first.once("mail", MAIL, () => {})
    await first.tryReserve("seat", DAY)
    await first.shutdown()
    await tool("pg_dump", "-Fc", "-f", dump)
    await server.admin.query("TRUNCATE ipc_mutex.records")
    return { server, restore: (...options) => tool("pg_restore", "--clean", "--if-exists", "--exit-on-error", ...options, dump) }
}

async function assertRestored (locks) {
    assert.equal((await locks.once("mail", MAIL, () => {})).ran, false)
    assert.equal(await locks.tryReserve("seat", DAY), null)
}

test("a restore without running processes brings marks and reservations back", onUnix, async (t) => {
    const { server, restore } = await backedUp(t)
    await restore()
    await assertRestored(manager(t, server))
})

test("a restore in a single transaction does so beside a process that takes locks", onUnix, async (t) => {
    const { server, restore } = await backedUp(t), locks = manager(t, server)
    await locks.withLock("order", () => {})
    let isRestoring = true
    const restored = restore("--single-transaction").finally(() => { isRestoring = false })
    async function work () {
        // A restore can take a held lock away.
        for (let order = 0; isRestoring; order++)
            await locks.withLock(`order:${order}`, () => {}).catch(() => {})
    }
    await Promise.all([ restored, work() ])
    await assertRestored(locks)
})
