// What keeps a fleet moving on the stores that keep locks in a table.
import { describe, test } from "node:test"
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { LockManager } from "../../index.mjs"
import { atEnd } from "../support/ending.mjs"
import { startProxy } from "../support/proxy.mjs"
import { waitFor } from "../support/waiting.mjs"

const many = (length, each) => Promise.all(Array.from({ length }, (_, at) => each(at)))
const tokenOf = ({ token }) => token
const closed = (proxy) => waitFor(() => proxy.connections() === 0, { timeout: 120_000, what: "the connections to close" })

function eventsOf (locks) {
    const events = []
    locks.on("disconnect", () => events.push("disconnect")).on("reconnect", () => events.push("reconnect"))
    return events
}

/**
 * @param {{ port: number, user: string, password?: string }} server
 * @param {object} store
 * @param {(parameters: object, port: number) => string} store.url of a manager
 * @param {(id: string) => Promise<() => Promise<unknown>>} store.deleteUncommitted runs the manual's `DELETE`, and gives its rollback
 */
export function testFleet (server, { url, deleteUncommitted }) {
    /** Stands for one process. No lease ends within a test. */
    async function member (t, options) {
        const proxy = await startProxy(server), locks = new LockManager(url({ ttl: 900, connect_timeout: 120 }, proxy.port), options)
        atEnd(t, () => proxy.pass().then(() => locks.close()).finally(() => proxy.close()))
        await locks.open()
        return { proxy, locks }
    }
    const entries = async (locks, list, name) => (await locks.query())[list].filter((each) => each.name === name)

    describe("a fleet", { concurrency: true }, () => {
        test("a silent waiter is passed over, and enters when it is back", async (t) => {
            const [ holder, silent, next ] = await many(3, () => member(t)), hold = await holder.locks.lock("turn"), waits = []
            for (const { locks } of [ silent, next ]) {
                waits.push(locks.withLock("turn", tokenOf))
                await waitFor(async () => (await entries(holder.locks, "pending", "turn")).length === waits.length, { what: "a waiter" })
            }
            silent.proxy.freeze()
            await hold.release()
            const token = await waits[1]
            await silent.proxy.pass()
            assert.ok(await waits[0] > token)
        })

        test("a row that an operator has locked stops no other name, and no connection", async (t) => {
            const [ holder, { locks, proxy } ] = await many(2, () => member(t)), hold = await holder.locks.lock("stuck")
            // Keeps the process from closing its connections, however slow the machine is.
            await locks.lock("busy")
            const before = proxy.accepted, rollback = await deleteUncommitted("stuck"), waiting = locks.withLock("stuck", tokenOf)
            for (let round = 0; round < 5; round++)
                assert.equal(new Set(await many(10, (at) => locks.withLock(`free:${at}`, ({ name }) => name))).size, 10)
            assert.equal(proxy.accepted, before)
            await rollback()
            await hold.release()
            assert.ok(await waiting > hold.token)
        })

        // A holder may block the event loop at once, and `credentials` could not answer then.
        test("an idle process closes its connections without an event, and has opened both when it gets its next lock", async (t) => {
            const credentials = () => new Promise((resolve) => setTimeout(resolve, 300, { user: server.user, password: server.password ?? "" }))
            const { locks, proxy } = await member(t, { credentials }), events = eventsOf(locks)
            const token = await locks.withLock("idle", tokenOf)
            await closed(proxy)
            const before = proxy.accepted
            await locks.isLocked("idle")
            const hold = await Promise.race([ "idle", "idle:other" ].map((name) => locks.lock(name)))
            assert.equal(proxy.accepted, before + 2)
            assert.ok(hold.token > token)
            assert.deepEqual(events, [])
        })

        test("an outage that has begun while a process was idle has its events", async (t) => {
            const { locks, proxy } = await member(t), events = eventsOf(locks)
            await closed(proxy)
            await proxy.refuse()
            await assert.rejects(locks.tryLock("outage"), { code: "ERR_CONNECT" })
            await waitFor(() => events.length === 1, { what: "the event disconnect" })
            await proxy.pass()
            await waitFor(() => events.length === 2, { what: "the event reconnect" })
            assert.deepEqual(events, [ "disconnect", "reconnect" ])
        })

        test("a write of a long record sends only its change, and no body comes back", async (t) => {
            const label = "é #1 '}\\\"", [ { locks, proxy }, other ] = await many(2, () => member(t, { label }))
            const holds = await many(200, () => locks.lock("long", { shared: true })), kept = holds.filter((_, at) => at % 20 !== 0)
            let fewest = Infinity
            for (const hold of holds.filter((each) => !kept.includes(each))) {
                const before = proxy.bytes.requests + proxy.bytes.replies
                await hold.release()
                fewest = Math.min(fewest, proxy.bytes.requests + proxy.bytes.replies - before)
            }
            assert.ok(fewest < 5000, `${fewest} bytes`)
            const shown = await entries(other.locks, "held", "long")
            assert.deepEqual(shown.map((each) => [ each.token, each.label ]).sort(), kept.map(({ token }) => [ token, label ]).sort())
        })

        test("backlogs for a large semaphore all get their permits, and never too many", async (t) => {
            const tokens = new Set()
            let inside = 0
            await many(3, async () => {
                const pool = (await member(t)).locks.semaphore("backlog", { permits: 40 })
                await many(100, () => pool.withLock(async ({ token }) => {
                    assert.ok(++inside <= 40)
                    tokens.add(token)
                    await new Promise((resolve) => setTimeout(resolve, 50 * Math.random()))
                    inside--
                }))
            })
            assert.equal(tokens.size, 300)
        })
    })
}

/** The statement of docs/troubleshooting.md that begins so, for the lock `id`. */
export function documentedDelete (start, id) {
    const page = readFileSync(new URL("../../docs/troubleshooting.md", import.meta.url), "utf8").split("## End a hold on the server")[1]
    return page.split("`").find((code) => code.startsWith(start)).replace("<id>", id)
}
