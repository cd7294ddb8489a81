// What only PostgreSQL's semaphores do. conformance/permits.mjs has the rest.
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { PATIENT, waiting } from "../support/world.mjs"
import { aborted, fresh, manager } from "../support/manager/world.mjs"
import { postgres } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"

const server = await postgres(after)

/** A semaphore whose connections have the name `application`. */
const client = (t, name, application, params) =>
    manager(t, { url: (id) => server.url(id, { ...PATIENT, application_name: application, ...params }) }).semaphore(name, { permits: 3 })
const sessions = (application, what, where = "true") =>
    server.admin.query(`SELECT ${what} FROM pg_stat_activity WHERE application_name = '${application}' AND ${where}`)
const cut = (application) => sessions(application, "pg_terminate_backend(pid)")

test("a cut connection loses a holder's permits, and a waiter outlives one", async (t) => {
    const name = fresh(), holder = client(t, name, "holder"), waiter = client(t, name, "waiter")
    const hold = await holder.lock(), all = waiter.lock({ weight: 3 })
    await waiting(holder, 1)
    await cut("waiter")
    await cut("holder")
    await all
    assert.equal((await aborted(hold.signal)).code, "ERR_LOCK_LOST")
    assert.deepEqual((await waiter.query()).held.map(({ weight }) => weight), [ 3 ])
})

test("the first waiter listens, and a release notifies it", async (t) => {
    const name = fresh(), holder = client(t, name, "notifier"), waiter = client(t, name, "listener")
    const ran = (application, verb) => waitFor(async () => (await sessions(application, "pid", `query LIKE '${verb} ipc_mutex_permits%'`)).length === 1)
    const [ first, second ] = [ await holder.lock(), await holder.lock() ], all = waiter.lock({ weight: 3 })
    await ran("listener", "LISTEN")
    await first.release()
    await ran("notifier", "NOTIFY")
    await second.release()
    assert.ok((await all).token > second.token)
})

test("permits are handed over with two connections, and whatever lock_key says", async (t) => {
    const name = fresh(), [ a, b ] = [ "both", 64 ].map((key) => client(t, name, "few", { max_connections: 2, lock_key: key }))
    const hold = await a.lock({ weight: 2 }), next = b.lock({ weight: 2 })
    await waiting(a, 1)
    await hold.release()
    assert.ok((await next).token > hold.token)
})
