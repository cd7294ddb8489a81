// Behind a session pooler, a message leaves only when the last one is answered. Jobs and semaphores must not depend on more.
// time limit: 300 s
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { freshId } from "../support/world.mjs"
import { fewest } from "../support/fewest.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { manager } from "./managers.mjs"
import { pgbouncer, postgres, waitFor } from "./patient.mjs"

watchLeaks()
const server = await postgres(after, { database: "postgres", marks: true })
const pooler = await pgbouncer(after, server, { mode: "session", config: [ "default_pool_size = 40" ] })
const sql = (text) => server.admin.query(text)
const at = (time) => ({ at: new Date(time), timeout: 120_000 })
const namesOf = (length) => Array.from({ length }, () => freshId())
const isWrite = (bytes) => bytes.includes("ON CONFLICT (id) DO NOTHING")
const countMarked = async (names) => Number(await sql(`SELECT count(*) FROM ipc_mutex_marks WHERE id = ANY('{${names}}') AND period = 1000`))
const REFUSED = 13_000
await sql(`ALTER TABLE ipc_mutex_marks ADD CONSTRAINT unlucky CHECK (period <> ${REFUSED})`)

async function behindProxy (t, parameters) {
    const proxy = await startProxy(pooler, t)
    return { proxy, locks: manager(t, pooler, parameters, { port: proxy.port }) }
}

for (const parameters of [ {}, { max_connections: 2 } ])
    test(`a mark commits although its host hears nothing after the write, with ${JSON.stringify(parameters)}`, async (t) => {
        const { proxy, locks } = await behindProxy(t, parameters), name = freshId()
        let writes = 0
        proxy.screen((bytes) => isWrite(bytes) && ++writes && proxy.dropReplies())
        const call = locks.once(name, at(1000), () => 1)
        await waitFor(async () => await countMarked([ name ]) === 1, { what: "the commit" }).finally(() => proxy.pass())
        assert.deepEqual([ await call, writes ], [ { ran: true, value: 1 }, 1 ])
        await locks.close()
    })

test("with max_connections=2, a refused mark fails no other call on its connection", async (t) => {
    const { proxy, locks } = await behindProxy(t, { max_connections: 2 }), reads = []
    await locks.lock("held")
    // The delay lets the read queue up before the refusal arrives.
    proxy.delay(25)
    proxy.screen((bytes) => isWrite(bytes) && reads.push(locks.isLocked("held").catch((error) => error)))
    await assert.rejects(locks.once(freshId(), at(REFUSED), assert.fail), /unlucky/)
    assert.deepEqual(await Promise.all(reads), [ true ])
    await proxy.pass()
    assert.equal((await locks.once(freshId(), at(1000), () => {})).ran, true)
    await locks.close()
})

test("after a cut in a burst, the jobs check their marks together", async (t) => {
    const checksPerJob = await fewest(0.5, async () => {
        const { proxy, locks } = await behindProxy(t, { lock_key: 64 }), names = namesOf(60)
        // The delay lets calls gather. The first large write is committed, and its reply is lost.
        let cut, checks = 0, isOver = false
        proxy.delay(20)
        proxy.screen((bytes) => {
            const written = isWrite(bytes) ? JSON.parse(atob(/decode\('(.*?)'/.exec(bytes)[1])).filter(([ , period ]) => period > 0) : []
            if (written.length >= 10)
                cut ??= written.map(([ id ]) => id)
            if (cut && bytes.includes("COMMIT"))
                proxy.dropReplies()
        })
        const runs = new Set()
        const calls = Promise.allSettled(names.map((name) => locks.once(name, at(1000), () => runs.add(name)))).finally(() => { isOver = true })
        await waitFor(async () => isOver || cut && await countMarked(cut) === cut.length)
        if (!cut)
            return locks.close().then(() => Infinity)
        // This row now has another writer, so its job alone must not run.
        await sql(`UPDATE ipc_mutex_marks SET period = period WHERE id = '${cut[3]}'`)
        proxy.reset()
        await proxy.pass()
        proxy.delay(20)
        proxy.screen((bytes) => { checks += bytes.includes("xmax") })
        await calls
        assert.deepEqual(cut.filter((name) => !runs.has(name)), [ cut[3] ])
        await locks.close()
        return checks / cut.length
    })
    assert.ok(checksPerJob > 0 && checksPerJob < 0.5, `${checksPerJob} statements per job`)
})

test("semaphores that begin to wait together share the round trip of LISTEN", async (t) => {
    const messages = await fewest(5, async () => {
        const { proxy, locks } = await behindProxy(t), other = manager(t, server), names = namesOf(20)
        const holds = await Promise.all(names.map((name) => other.semaphore(name, { permits: 1 }).lock()))
        let count = 0
        proxy.delay(20)
        proxy.screen((bytes) => { count += bytes.includes("LISTEN") })
        const calls = Promise.all(names.map((name) => locks.semaphore(name, { permits: 1 }).withLock(({ token }) => token)))
        await waitFor(() => count > 0)
        await Promise.all([ calls, ...holds.map((hold) => hold.release()) ])
        await Promise.all([ locks.close(), other.close() ])
        return count
    })
    assert.ok(messages < 5, `${messages} messages`)
})
