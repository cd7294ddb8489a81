// A standalone MongoDB that is idle, out of reach, or killed.
// time limit: 900 s
import assert from "node:assert/strict"
import { after, describe, test } from "node:test"
import { fresh } from "../support/manager/world.mjs"
import { fewest } from "../support/fewest.mjs"
import { closed, relayed, testIdleTimeout } from "../servers/idle.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { mongodb } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { HOUR, LONG, cycle, manager, names } from "./managers.mjs"

watchLeaks({ grace: 120_000 })
// A write that does not wait for the journal then stays in memory for as long as the server allows.
const server = await mongodb(after, { config: [ "--journalCommitInterval=500" ] })
const PERIOD = { at: new Date(1000) }

// The first user of a database creates its indexes on a further connection, which the tests below would count.
test("the first manager prepares the collection", async (t) => {
    await cycle(manager(t, server))
    await waitFor(async () => (await server.admin.documents({ _id: "clock" })).length === 1, { ...LONG, what: "the clock" })
})

describe("idle managers", { concurrency: true }, () => {
    testIdleTimeout(server, (parameters, port) => server.uri(parameters, port), { isStrict: true })

    test("an idle manager sends nothing, also if it keeps its connections", async (t) => {
        const used = async (parameters) => {
            const { locks, proxy } = await relayed(t, server, (port) => manager(t, server, parameters, port))
            await cycle(locks, fresh())
            return proxy
        }
        const [ keeping, closing ] = [ await used({ ttl: undefined, idle_timeout: 0 }), await used({ ttl: undefined }) ]
        const traffic = () => keeping.bytes.requests + keeping.accepted + closing.accepted
        await closed(closing)
        assert.equal(await fewest(1, async () => {
            const before = traffic()
            // MongoDB's drivers ask their servers every ten seconds.
            await closed(await used({ idle_timeout: 11 }))
            return traffic() - before
        }), 0)
    })
})

test("a try is answered although its connection had been cut", async (t) => {
    const { locks, proxy } = await relayed(t, server, (port) => manager(t, server, {}, port))
    for (let round = 0; round < 20; round++) {
        proxy.reset()
        await (await locks.tryLock("cut")).release()
    }
})

for (const [ how, count ] of [ [ "one by one", 1 ], [ "in batches", 20 ] ])
    test(`a kill loses no mark, reservation or release that was acknowledged ${how}`, async (t) => {
        const locks = manager(t, server), all = names(count, how), each = (call) => Promise.all(all.map(call))
        const released = await each((name) => locks.tryReserve(`released ${name}`, HOUR))
        await each((name) => locks.once(name, PERIOD, () => {}))
        await Promise.all(released.map((reservation) => reservation.release()))
        const tokens = await each(async (name) => (await locks.tryReserve(name, HOUR)).token)
        process.kill(server.pid, "SIGKILL")
        await server.restart({ kill: true })
        assert.deepEqual(await each(async (name) => (await locks.reservation(name))?.token), tokens)
        await each(async (name) => assert.equal(await locks.reservation(`released ${name}`), null))
        await each(async (name) => assert.equal((await locks.once(name, PERIOD, assert.fail)).reason, "done"))
    })
