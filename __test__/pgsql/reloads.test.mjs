// A reload can name or remove a synchronous standby. While there is one, every grant commits a token, which a former primary cannot do.
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { freshId } from "../support/world.mjs"
import { manager } from "./managers.mjs"
import { pgbouncer, postgres, waitFor } from "./patient.mjs"

watchLeaks()
// With `local`, no commit waits for the standby, which does not exist.
const server = await postgres(after, { database: "postgres", config: [ "synchronous_commit = local" ] })
const pooler = await pgbouncer(after, server, { mode: "session", config: [ "default_pool_size = 20" ] })
const nextId = async () => Number((await server.admin.query("SELECT txid_snapshot_xmax(txid_current_snapshot())"))[0][0])
const queued = () => waitFor(async () => (await server.admin.locks()).some((lock) => !lock.granted), { what: "a waiter" })

async function nameStandby (name) {
    await server.configure("synchronous_standby_names", name)
    // The server accepts a login only after it has told all sessions of the reload.
    await waitFor(async () => {
        server.admin.disconnect()
        return (await server.admin.query("SHOW synchronous_standby_names"))[0][0] === name
    }, { what: "the reload" })
}

async function drawsToken (call) {
    const before = await nextId()
    await call()
    return await nextId() > before
}

/** A manager that has logged in without a standby, and stays connected. */
async function connected (t, through, parameters, options) {
    await nameStandby("")
    const locks = manager(t, through, parameters, options)
    await locks.lock("kept " + freshId(), { token: false })
    return locks
}

const CALLS = {
    "a free lock": (locks) => locks.withLock(freshId(), () => {}),
    "a lock with two keys": (locks) => locks.withLock(freshId(), () => {}),
    "locks that share a statement": (locks) => locks.withLock([ freshId(), freshId(), freshId() ], () => {}),
    "a permit": (locks) => locks.semaphore(freshId(), { permits: 2 }).withLock(() => {}),
    "a reader that joins a hold of its process": (locks) => locks.withLock("read", { shared: true }, () => {})
}

for (const [ way, through ] of Object.entries({ "directly": server, "behind a session pooler": pooler })) {
    for (const [ what, call ] of Object.entries(CALLS))
        test(`${what} draws a token as long as a reload names a standby, ${way}`, async (t) => {
            const locks = await connected(t, through, what.includes("two keys") ? { lock_key: "both" } : {})
            await locks.lock("read", { shared: true, token: false })
            assert.equal(await drawsToken(() => call(locks)), false)
            await nameStandby("away")
            assert.equal(await drawsToken(() => call(locks)), true)
            await nameStandby("")
            // The answer to this call tells the process of the change.
            await call(locks)
            assert.equal(await drawsToken(() => call(locks)), false)
        })

    for (const shared of [ false, true ])
        test(`a waiting ${shared ? "reader" : "writer"} draws a token if a standby was named during its wait, ${way}`, async (t) => {
            const locks = await connected(t, through), name = freshId()
            const held = await manager(t, server).lock(name, { token: false })
            const waiting = locks.withLock(name, { shared }, () => {})
            await queued()
            await nameStandby("away")
            assert.equal(await drawsToken(() => Promise.all([ held.release(), waiting ])), true)
        })
}

test("a waiter asks for the standby before its grant, which saves a round trip", async (t) => {
    const proxy = await startProxy(server)
    atEnd(t, () => proxy.close())
    const locks = await connected(t, server, {}, { port: proxy.port }), name = freshId()
    const held = await manager(t, server).lock(name, { token: false })
    let sent = ""
    proxy.screen((bytes) => { sent += bytes.toString("latin1") })
    const waiting = locks.withLock(name, () => {})
    await queued()
    // The wait is a DO block, and the next message is the question.
    await waitFor(() => /END\$\$\0Q.{4}[^\0]*synchronous_standby_names/s.test(sent), { what: "the question behind the wait" })
    await held.release()
    await waiting
})
