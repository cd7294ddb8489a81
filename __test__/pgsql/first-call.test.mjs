// A call that has to connect: its round trips, and what waits for its token.
import { after, test } from "node:test"
import assert from "node:assert/strict"
import { once } from "node:events"
import { connect, createServer } from "node:net"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { freshId, watch } from "../support/world.mjs"
import { manager } from "./managers.mjs"
import { pgbouncer, postgres, waitFor } from "./patient.mjs"

watchLeaks()
const server = await postgres(after, { database: "postgres", password: true, mayCreate: true })
const tokenOf = ({ token }) => token
/** A machine may stand still for some two thirds of it without a loss. In seconds. */
const LEASE = 8
/** Parts of the first message of a login, and of a heartbeat. */
const LOGIN = "database\0"
const HEARTBEAT = "Q\0\0\0\x05\0"
/** The end of what a table's connection sends without awaiting the answer. */
const KEEPALIVE = /SET tcp_keepalives_count = \d+\0$/
/** The empty transaction by which a manager that opens checks a connection whose last answer is half a second old. */
const PROBE = /^Q[^]{4}SET TRANSACTION[^;]*; BEGIN; COMMIT;\0$/

// Since PostgreSQL 17, the function has a fourth parameter, `flush`, which the package leaves at its default.
const [ [ parameters ] ] = await server.admin.query(`SELECT oidvectortypes(proargtypes) FROM pg_proc
    WHERE proname = 'pg_logical_emit_message' AND proargtypes[2] = 'text'::regtype`)
// No setting makes a disk slow. So a token's transaction sleeps while the table `gate` has a row, and keeps its session as busy as a flush would.
await server.admin.query(`CREATE TABLE gate (); GRANT SELECT ON gate TO PUBLIC;
    ALTER FUNCTION pg_catalog.pg_logical_emit_message(${parameters}) RENAME TO emit;
    CREATE FUNCTION pg_catalog.pg_logical_emit_message(boolean, text, text) RETURNS pg_lsn LANGUAGE plpgsql AS $$BEGIN
        WHILE EXISTS (SELECT FROM public.gate) LOOP PERFORM pg_sleep(0.01); END LOOP;
        RETURN pg_catalog.emit($1, $2, $3);
    END$$`)

/** Stalls all tokens. Resolves with the function that ends the stall. */
async function stall (t) {
    const resume = () => server.admin.query("DELETE FROM gate")
    await server.admin.query("INSERT INTO gate DEFAULT VALUES")
    t.after(resume)
    return resume
}

/** Resolves when a token stalls, and tells whether its session has a lock. */
async function stalled () {
    const question = "SELECT pid IN (SELECT pid FROM pg_locks WHERE locktype = 'advisory') FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
    const [ hasLock ] = await waitFor(async () => (await server.admin.query(question))[0], { what: "a token to stall" })
    return { hasLock: hasLock === "t" }
}

const noSessions = () => waitFor(async () => (await server.admin.sessions()).length === 0, { what: "the sessions to end" })

/**
 * Notes what each connection sends in each of its round trips. The TCP handshake is the first.
 * `KEEPALIVE` passes only with the next message, so an early answer adds no round trip, and a client that awaits it hangs.
 * `hold(text, link)` keeps back that connection's messages, from the first with `text` on. It resolves with the function that lets them pass.
 */
async function relayed (t) {
    const links = []
    let awaited
    const relay = createServer({ noDelay: true }, (client) => {
        const upstream = connect({ port: server.port, host: "127.0.0.1", noDelay: true }), trips = [ "" ]
        let isAnswered = true
        for (const end of [ client, upstream ])
            end.on("error", () => {}).unref()
        upstream.on("data", () => { isAnswered = true })
        client.on("data", (data) => {
            const text = data.toString("latin1")
            if (KEEPALIVE.test(trips.at(-1)))
                upstream.uncork()
            if (KEEPALIVE.test(text))
                upstream.cork()
            trips.push((isAnswered ? "" : trips.pop()) + text)
            isAnswered = false
            if (awaited && links[awaited.link] === trips && text.includes(awaited.text)) {
                upstream.cork()
                awaited.resolve(() => upstream.uncork())
                awaited = undefined
            }
        })
        client.pipe(upstream).pipe(client)
        links.push(trips)
    }).listen(0, "127.0.0.1")
    await once(relay, "listening")
    atEnd(t, () => { relay.close() })
    return { links, port: relay.address().port, hold: (text, link) => new Promise((resolve) => { awaited = { text, link, resolve } }) }
}

/** No call waits for a heartbeat, or for the burst in which a session prepares its other statements. */
const count = (trips) => trips.filter((text) => text !== HEARTBEAT && !/WITH w AS|unnest\(\$1::/.test(text)).length

test("a first advisory lock with a token takes 15 round trips, also after an idle period", async (t) => {
    const relay = await relayed(t), locks = manager(t, server, { tls: "prefer", idle_timeout: 1 }, { port: relay.port })
    for (const main of [ 0, 2 ]) {
        const trips = await locks.withLock(freshId(), { token: true }, () => count(relay.links[main]) + count(relay.links[main + 1]))
        // The 15th is the heartbeat that confirms the token, which the count leaves out.
        assert.ok(trips <= 14, `${trips} round trips`)
        await noSessions()
        assert.equal(relay.links.length, main + 2)
    }
})

/** Resolves with the round trips of a new manager's connections, until its function starts. */
async function firstTripsInTable (t) {
    const relay = await relayed(t), first = relay.hold(LOGIN, 0), locks = manager(t, server, { tls: "prefer" }, { table: true, port: relay.port })
    const asked = locks.withLock(freshId(), { token: true }, () => structuredClone(relay.links))
    // The two connections log in side by side.
    const pass = await first
    await waitFor(() => relay.links[1]?.join().includes(LOGIN), { what: "the second login" })
    pass()
    return await asked.finally(() => locks.close())
}

test("a first lock in a table takes eight round trips", async (t) => {
    await manager(t, server, {}, { table: true }).withLock(freshId(), tokenOf)
    const trips = await waitFor(async () => {
        const links = await firstTripsInTable(t)
        return !links.flat().some((text) => PROBE.test(text)) && links.map(count)
    }, { what: "a first lock during which the machine does not stand still" })
    assert.equal(trips.length, 2)
    assert.equal(Math.max(...trips), 8)
})

test("a first token lies between those of other processes, also behind a session pooler", async (t) => {
    const pooler = await pgbouncer(t, server, { mode: "session", password: server.password }), [ warm, name ] = [ manager(t, server), freshId() ]
    let last = 0n
    for (const locks of [ warm, manager(t, server), warm, manager(t, pooler), warm, manager(t, server, { lock_key: "both" }), warm ]) {
        const token = await locks.withLock(name, tokenOf)
        assert.ok(token > last)
        last = token
    }
})

test("a hold lasts while the first token's commit stalls", async (t) => {
    const relay = await relayed(t), locks = manager(t, server, { ttl: LEASE }, { port: relay.port })
    const held = await locks.lock(freshId(), { token: false })
    const resume = await stall(t), asked = watch(locks.withLock(freshId(), tokenOf))
    assert.equal((await stalled()).hasLock, false)
    const beats = () => relay.links[0].filter((text) => text.includes(HEARTBEAT)).length, before = beats()
    await waitFor(() => beats() > before + 3, { what: "the heartbeats of more than a lease" })
    assert.deepEqual([ held.signal.aborted, asked.settled ], [ false, false ])
    await resume()
    await asked.promise
    await held.release()
})

test("a stalled first token delays no call without a token, and its abort frees the lock", async (t) => {
    const locks = manager(t, server), aborting = new AbortController(), name = freshId()
    await stall(t)
    const rejected = assert.rejects(locks.lock(name, { signal: aborting.signal }), /enough/)
    assert.equal((await stalled()).hasLock, false)
    await (await locks.lock(freshId(), { token: false })).release()
    aborting.abort(new Error("enough"))
    await rejected
    await (await locks.lock(name, { token: false })).release()
})
