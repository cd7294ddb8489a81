// Processes that seldom use a table of locks: those that wake on a nearly full database, and short-lived ones.
import { test } from "node:test"
import assert from "node:assert/strict"
import { LockManager } from "../../index.mjs"
import { startChild } from "../support/children.mjs"
import { atEnd } from "../support/ending.mjs"
import { startProxy } from "../support/proxy.mjs"
import { waitFor } from "../support/waiting.mjs"
import { closed, relayed } from "./idle.mjs"

const HOLDER = `
    import { LockManager } from ${JSON.stringify(new URL("../../index.mjs", import.meta.url).href)}
    await new LockManager(process.env.LOCKS).lock(process.env.NAME)
    process.on("message", () => {}).send("held")`

/**
 * @typedef {object} Tenant a user with a table of its own
 * @property {(parameters: object, port?: number) => string} url of a manager
 * @property {(count: number) => Promise<unknown>} limit sets how many connections the user may have
 * @property {() => Promise<unknown[]>} sessions the ids of the user's sessions, sorted
 * @property {(id: unknown) => Promise<unknown>} kill ends a session
 * @property {(space: string) => Promise<string[]>} versions of the records of a key space
 * @property {() => Promise<unknown>} ageLocks dates the records of locks back by an hour
 */

/**
 * @param {{ port: number }} server
 * @param {(name: string) => Promise<Tenant>} tenantOf
 */
export function testVisitors (server, tenantOf) {
    const member = (t, tenant) => relayed(t, server, (port) => new LockManager(tenant.url({ ttl: 30, connect_timeout: 120, idle_timeout: 1 }, port)))
    const sessionsAre = (tenant, count) =>
        waitFor(async () => (await tenant.sessions()).length === count, { timeout: 120_000, what: `${count} sessions` })

    /** Resolves when the one process of `tenant` has written a heartbeat. */
    async function renewed (tenant, signal) {
        const [ before ] = await tenant.versions("beat")
        await waitFor(async () => ![ undefined, before ].includes((await tenant.versions("beat"))[0]),
            { timeout: 120_000, what: "a heartbeat", hopeless: () => signal.aborted })
    }

    test("a job that wakes a process on a database with one free connection is renewed over that one", async (t) => {
        const tenant = await tenantOf("waking"), { locks, proxy } = await member(t, tenant)
        await closed(proxy)
        await sessionsAre(tenant, 0)
        await tenant.limit(1)
        await locks.once("billing", { every: 86_400_000 }, async ({ signal }) => {
            await renewed(tenant, signal)
            assert.equal(signal.aborted, false)
            await tenant.limit(10)
            await sessionsAre(tenant, 2)
        })
        assert.equal((await tenant.versions("mark")).length, 1)
    })

    for (const index of [ 0, 1 ]) {
        test(`a holder that loses connection ${index + 1} of 2 on a full database renews, locks and releases over the other`, async (t) => {
            const tenant = await tenantOf(`cut${index}`), { locks } = await member(t, tenant), hold = await locks.lock("kept")
            await sessionsAre(tenant, 2)
            await tenant.limit(1)
            await tenant.kill((await tenant.sessions())[index])
            await sessionsAre(tenant, 1)
            await renewed(tenant, hold.signal)
            assert.ok(await locks.withLock("other", { timeout: 60_000 }, ({ token }) => token))
            assert.deepEqual((await locks.query()).held.map(({ name }) => name), [ "kept" ])
            await hold.release()
            assert.deepEqual(await tenant.versions("lock"), [])
        })
    }

    for (const [ when, spaces ] of [ [ "at once", [ "lock" ] ], [ "after its first heartbeat", [ "lock", "beat" ] ] ])
        test(`short-lived processes remove the records of one that was killed ${when}`, async (t) => {
            const tenant = await tenantOf(`cron${spaces.length}`), url = tenant.url({ ttl: 3, connect_timeout: 120 })
            const counts = () => Promise.all(spaces.map(async (space) => (await tenant.versions(space)).length))
            // A holder on a machine that stands still may lose its lock. It then ends without its message, or deletes the record itself.
            await waitFor(async () => {
                const child = await startChild(t, `data:text/javascript,${encodeURIComponent(HOLDER)}`, [], { env: { LOCKS: url, NAME: "order:1" } })
                await child.message("held")
                await waitFor(async () => !(await counts()).slice(1).includes(0) || (await counts())[0] === 0, { what: "a heartbeat" })
                await child.kill()
                return !(await counts()).includes(0)
            }, { timeout: 120_000, retryAssertions: true, what: "the records of a killed holder" })
            await waitFor(async () => {
                const locks = new LockManager(url)
                await locks.open().finally(() => locks.close())
                return [ ...await tenant.versions("lock"), ...await tenant.versions("beat") ].length === 0
            }, { timeout: 60_000, every: 250, what: "a sweep" })
        })

    test("the old record of a living holder makes no newcomer sweep", async (t) => {
        const tenant = await tenantOf("led"), hold = await (await member(t, tenant)).locks.lock("the-leader")
        await renewed(tenant, hold.signal)
        await tenant.ageLocks()
        const proxy = await startProxy(server), locks = new LockManager(tenant.url({ ttl: 900, connect_timeout: 120 }, proxy.port))
        atEnd(t, () => locks.close().finally(() => proxy.close()))
        let replies = ""
        proxy.translate((bytes) => {
            replies += bytes.toString("latin1")
            return bytes
        })
        await locks.open()
        assert.doesNotMatch(replies, /the-leader/)
        await locks.query()
        assert.match(replies, /the-leader/)
    })
}
