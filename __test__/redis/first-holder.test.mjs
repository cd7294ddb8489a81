// isLocked() and leader() read up to the first holder that counts.
import assert from "node:assert/strict"
import { test } from "node:test"
import { watchLeaks } from "../support/leaks.mjs"
import { redis } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { VOLATILE, evictAll } from "./evicting.mjs"
import { processOf } from "./topology.mjs"

watchLeaks()

const READERS = "{catalog/lock.IPC-Mutex-rpm}:readers", LONG = { ttl: 600 }

const readers = (locks, count) => Array.from({ length: count }, () => locks.lock("catalog", { shared: true }))
const answers = async (locks) => [ await locks.isLocked("catalog"), await locks.leader("catalog") ]

for (const [ policy, options ] of Object.entries({ "": {}, ", with the ledger": VOLATILE }))
    test(`beside 300 readers and a waiter, each call reads one entry${policy}`, async (t) => {
        const server = await redis(t, options), [ locks, writer, asker ] = [ 1, 2, 3 ].map(() => processOf(t, server, LONG))
        await Promise.all(readers(locks, 300))
        writer.lock("catalog").catch(() => {})
        await waitFor(async () => (await asker.query()).pending.length === 1, { what: "the waiter" })
        // The waiter asks again when it leaves the express lane, and the server counts those commands too.
        await waitFor(async () => {
            await server.admin.command("CONFIG", "RESETSTAT")
            assert.deepEqual(await answers(asker), [ true, null ])
            const { hget, zscore } = await server.admin.commandCounts()
            return hget === 2 && zscore === undefined
        }, { what: "two calls that read one entry each, and no waiter" })
        assert.equal((await asker.query()).held.length, 300)
    })

test("expired readers are no holders, and hide none", async (t) => {
    const server = await redis(t), [ locks, asker ] = [ 1, 2 ].map(() => processOf(t, server, LONG))
    await Promise.all(readers(locks, 20))
    const owners = await server.admin.command("ZRANGE", READERS, 0, -1)
    const expire = (chosen) => server.admin.command("ZADD", READERS, ...chosen.flatMap((owner) => [ 1, owner ]))
    await expire(owners.slice(1))
    assert.deepEqual(await answers(asker), [ true, null ])
    await expire(owners)
    assert.deepEqual(await answers(asker), [ false, null ])
})

test("withheld readers are no holders, and hide none at any position", async (t) => {
    const server = await redis(t)
    await server.promote(0)
    const [ waiting, locks ] = [ { ...LONG, grace: 600 }, LONG ].map((params) => processOf(t, server, params))
    readers(waiting, 9).forEach((call) => call.catch(() => {}))
    await waitFor(async () => await server.admin.command("ZCARD", READERS) === 9 && (await locks.query()).pending.length === 9, { what: "the waiters" })
    assert.deepEqual(await answers(locks), [ false, null ])

    const withheld = await server.admin.command("ZRANGE", READERS, 0, -1), later = Date.now() + 300_000
    await locks.lock("catalog", { shared: true })
    const holder = (await server.admin.command("ZRANGE", READERS, 0, -1)).find((owner) => !withheld.includes(owner))
    for (let position = 0; position <= withheld.length; position++) {
        await server.admin.command("ZADD", READERS, ...withheld.toSpliced(position, 0, holder).flatMap((owner, at) => [ later + at, owner ]))
        assert.deepEqual(await answers(locks), [ true, null ], `behind ${position}`)
    }
})

test("a withheld writer is no leader", async (t) => {
    const server = await redis(t)
    await server.promote(0)
    const asker = processOf(t, server)
    processOf(t, server, { ...LONG, grace: 600 }).lock("catalog").catch(() => {})
    await waitFor(async () => (await asker.query()).pending.length === 1, { what: "the waiter" })
    assert.deepEqual(await answers(asker), [ false, null ])
})

test("a lock whose readers were evicted is still locked", async (t) => {
    const server = await redis(t, VOLATILE), [ locks, asker ] = [ 1, 2 ].map(() => processOf(t, server, LONG))
    await Promise.all(readers(locks, 3))
    await evictAll(server)
    assert.equal(await asker.isLocked("catalog"), true)
})
