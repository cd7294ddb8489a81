// What a call costs in statements, and that its token is in order however the try and the commit pass each other.
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { once } from "node:events"
import { connect, createServer } from "node:net"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { freshId } from "../support/world.mjs"
import { manager } from "./managers.mjs"
import { pgbouncer, postgres, waitFor } from "./patient.mjs"

watchLeaks()
const server = await postgres(after, { database: "postgres" })
const nextId = async () => BigInt((await server.admin.query("SELECT txid_snapshot_xmax(txid_current_snapshot())"))[0][0])
const tokenOf = ({ token }) => token

/** A manager whose two sessions the test can stall and cut. */
async function relayed (t, method = "lock") {
    const links = []
    const relay = createServer({ noDelay: true }, (client) => {
        const upstream = connect({ port: server.port, host: "127.0.0.1", noDelay: true })
        for (const end of [ client, upstream ])
            end.on("error", () => {}).unref()
        client.pipe(upstream).pipe(client)
        const link = {
            /** Prepared statements that were sent, and answered. Heartbeats are not among them. */
            statements: 0,
            answers: 0,
            stall: () => upstream.cork(),
            resume: () => upstream.uncork(),
            /** Ends the session. The client finds out when it sends something. */
            lose () {
                client.unpipe().once("data", () => client.destroy()).resume()
                upstream.unpipe().destroy()
            }
        }
        client.on("data", (data) => { link.statements += data.toString("latin1").match(/B\0\0..\0s\d+\0/gs)?.length ?? 0 })
        upstream.on("data", (data) => { link.answers += data.toString("latin1").split("2\0\0\0\x04D").length - 1 })
        links.push(link)
    }).listen(0, "127.0.0.1")
    await once(relay, "listening")
    const locks = manager(t, server, { ttl: 600 }, { port: relay.address().port })
    atEnd(t, () => { relay.close() })
    // A hold keeps the sessions open.
    await locks.withLock(freshId(), { token: true }, () => locks[method](freshId()))
    const [ main, tokens ] = links
    main.statements = main.answers = tokens.statements = tokens.answers = 0
    return { locks, main, tokens, name: freshId() }
}

const queued = () => waitFor(async () => (await server.admin.locks()).some((lock) => !lock.granted), { what: "a waiter" })

test("a free lock costs two statements without a token", async (t) => {
    const { locks, main, tokens, name } = await relayed(t)
    await locks.withLock(name, { token: false }, () => {})
    assert.deepEqual([ main.statements, tokens.statements ], [ 2, 0 ])
})

for (const method of [ "lock", "tryLock" ]) {
    test(`a free lock and its token take one round trip: ${method}()`, async (t) => {
        const { locks, main, tokens, name } = await relayed(t, method)
        main.stall()
        const asked = locks[method](name)
        await waitFor(() => main.statements === 1 && tokens.answers === 1, { what: "the try and the commit" })
        // Only the try passes: a heartbeat would get no answer.
        main.resume()
        main.stall()
        const lock = await asked
        main.resume()
        await lock.release()
        assert.deepEqual([ main.statements, tokens.statements ], [ 2, 1 ])
    })
}

for (const count of [ 1, 20 ]) {
    test(`tokens that were drawn before an earlier holder's are drawn again: ${count} at once`, async (t) => {
        const { locks, main } = await relayed(t)
        const names = Array.from({ length: count }, () => freshId()), before = await nextId()
        main.stall()
        const asked = Promise.all(names.map((name) => locks.withLock(name, tokenOf)))
        await waitFor(async () => await nextId() > before, { what: "the commit" })
        const earlier = await manager(t, server).withLock(names, ({ tokens }) => tokens)
        main.resume()
        for (const [ at, token ] of (await asked).entries())
            assert.ok(token > earlier.get(names[at]))
    })
}

test("a token that was drawn after the next holder's is not given", async (t) => {
    const { locks, main, tokens, name } = await relayed(t)
    tokens.stall()
    const asked = locks.withLock(name, tokenOf)
    await waitFor(() => main.answers > 0, { what: "the answer to the try" })
    main.lose()
    const next = await manager(t, server).lock(name)
    tokens.resume()
    assert.equal(await Promise.race([ asked, queued().then(() => "waits") ]), "waits")
    await next.release()
    assert.ok(await asked > next.token)
})

test("calls that find their locks taken do not each waste a commit", async (t) => {
    const { locks, tokens } = await relayed(t), other = manager(t, server)
    for (const name of [ freshId(), freshId(), freshId() ]) {
        const held = await other.lock(name), waiting = locks.withLock(name, tokenOf)
        await queued()
        await held.release()
        await waiting
    }
    assert.equal(tokens.statements, 3 + 1)
})

test("a try of a taken lock commits nothing", async (t) => {
    const { locks, name } = await relayed(t)
    const { token } = await manager(t, server).lock(name)
    assert.equal(await locks.tryLock(name), null)
    assert.equal((await locks.tryLock(freshId())).token, token + 1n)
})

test("with token: false, no kind of lock uses a transaction id", async (t) => {
    const [ direct, other ] = [ manager(t, server), manager(t, server) ]
    const pooled = manager(t, await pgbouncer(t, server, { config: [ "default_pool_size = 10" ] }), { pooler: "transaction" })
    const token = false, before = await nextId()
    for (const locks of [ direct, manager(t, server, { lock_key: "both" }), pooled ]) {
        await locks.withLock("a", { token }, () => {})
        await locks.withLock([ "a", "b" ], { token }, () => {})
        await locks.withLock("a", { token, shared: true }, () => locks.withLock("a", { token, shared: true }, () => {}))
        await (await locks.tryLock("a", { token })).release()
    }
    await direct.semaphore("s", { permits: 2 }).withLock({ token }, () => {})
    await direct.withLock("a", { token, steal: true }, () => {})
    const held = await other.lock("a", { token }), waiting = direct.withLock("a", { token }, () => {})
    await queued()
    await held.release()
    await waiting
    assert.equal(await nextId(), before)
})
