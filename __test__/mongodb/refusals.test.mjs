// A relay refuses commands, as Atlas does under load and as servers without a journal do.
// time limit: 900 s
import assert from "node:assert/strict"
import { once } from "node:events"
import { connect, createServer } from "node:net"
import { after, test } from "node:test"
import { BSON } from "mongodb"
import { Sweeper } from "../../lib/reservations/sweeper.js"
import { fresh } from "../support/manager/world.mjs"
import { message } from "../support/clients/mongodb.mjs"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { mongodb } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { HOUR, LONG, cycle, manager } from "./managers.mjs"

watchLeaks({ grace: 120_000 })
const server = await mongodb(after)
/** Where the document of a message begins. */
const BODY = 21

/** An open manager. If `relay.refuse(command)` returns a document, that is the reply, and the server does not see the command. */
async function relayed (t) {
    const relay = { connections: 0, refuse: () => {} }
    const listener = createServer({ noDelay: true }, (socket) => {
        const onward = connect({ port: server.port, host: server.host, noDelay: true })
        let bytes = Buffer.alloc(0)
        relay.connections++
        onward.on("error", () => socket.destroy()).pipe(socket).on("error", () => {}).on("close", () => onward.destroy())
        socket.on("data", async (more) => {
            bytes = Buffer.concat([ bytes, more ])
            if (bytes.length < BODY || bytes.length < bytes.readInt32LE(0))
                return
            const request = bytes, reply = relay.refuse(BSON.deserialize(request.subarray(BODY)))
            bytes = Buffer.alloc(0)
            if (reply)
                socket.write(await message({ ok: 0, ...reply }, request.readInt32LE(4)))
            else
                onward.write(request)
        })
    })
    await once(listener.listen(0, "127.0.0.1"), "listening")
    atEnd(t, () => listener.close())
    const locks = manager(t, server, { idle_timeout: 0 }, listener.address().port)
    await locks.open()
    return { locks, relay }
}

// The first user of a database creates its indexes on a further connection, which the tests below would count.
test("the first manager prepares the collection", async (t) => {
    assert.ok(await cycle(manager(t, server)))
    await waitFor(async () => (await server.admin.documents({ _id: "clock" })).length === 1, { ...LONG, what: "the clock" })
})

const OVERLOAD = "SystemOverloadedError"
const SHED = { code: 463, errorLabels: [ OVERLOAD, "RetryableError", "NoWritesPerformed" ] }

for (const [ what, reply ] of Object.entries({
    "the limit of requests": { code: 462, errorLabels: [ OVERLOAD, "RetryableError" ] },
    "the limit of operations": SHED,
    "an interruption for overload": { code: 473 },
    "a router's timeout for a connection to its shard": { code: 407 },
    "the critical section of a resharding": { code: 453 },
    "a failure between the servers": { code: 91_331 },
    "a change of the feature compatibility version": { code: 10_045_600 },
    "an unknown code with the label of overload": { code: 99_999, errorLabels: [ OVERLOAD ] },
    "an unknown code that may be repeated": { code: 99_999, errorLabels: [ "RetryableError" ] },
    "overload in the wait for a majority": { ok: 1, writeConcernError: { code: 99_999 }, errorLabels: [ OVERLOAD ] },
    "a failed check of the quota": { code: 8000, errmsg: "cannot check the space quota: internal atlas error" }
}))
    test(`a lock outlives ${what}, and keeps its connections`, async (t) => {
        const { locks, relay } = await relayed(t), replies = [ reply, reply ]
        relay.refuse = ({ writeConcern }) => writeConcern && replies.pop()
        assert.ok(await cycle(locks, fresh()))
        assert.deepEqual([ replies.length, relay.connections ], [ 0, 2 ])
    })

for (const [ what, call ] of Object.entries({
    "a job runs once": async (locks) => {
        let runs = 0
        await locks.once(fresh(), { at: new Date(1000) }, () => runs++)
        return runs === 1
    },
    "a reservation is made": (locks) => locks.reserve(fresh(), HOUR)
}))
    test(`${what}, whichever of its commands is refused`, async (t) => {
        for (let refused = 1, sent = 1; refused <= sent; refused++) {
            const { locks, relay } = await relayed(t)
            sent = 0
            relay.refuse = () => ++sent === refused && SHED
            assert.ok(await call(locks), `command ${refused}`)
            assert.equal(relay.connections, 2)
            relay.refuse = () => {}
        }
    })

test("a read outlives a few refusals, and reports lasting ones as an outage", async (t) => {
    const { locks, relay } = await relayed(t), replies = [ SHED, SHED, SHED ]
    relay.refuse = () => replies.pop()
    assert.equal(await locks.reservation("free"), null)
    relay.refuse = () => SHED
    await assert.rejects(locks.query(), { code: "ERR_CONNECT", message: /overloaded/ })
    assert.equal(relay.connections, 2)
    relay.refuse = () => {}
})

test("a member that has stepped down is left, whatever its labels say", async (t) => {
    const { locks, relay } = await relayed(t), replies = [ { ...SHED, code: 10107 } ]
    relay.refuse = () => replies.pop()
    assert.equal(await locks.reservation("free"), null)
    await waitFor(() => relay.connections > 2, { ...LONG, what: "a new connection" })
})

for (const [ what, code, errmsg, advice ] of [
    [ "a full quota", 8000, "you are over your space quota", /refused a command$/ ],
    [ "a code that is not retriable", 452, "ReleaseMemoryShardError", /refused a command$/ ],
    [ "a server without a journal", 2, "cannot use 'j' option when a host does not have journaling enabled", /wiredTiger/ ],
    [ "a set without majority reads", 148, "Majority read concern is not enabled.", /wiredTiger/ ]
])
    test(`${what} fails a call that could wait`, async (t) => {
        const { locks, relay } = await relayed(t)
        relay.refuse = ({ writeConcern }) => writeConcern && { code, errmsg }
        await assert.rejects(cycle(locks, fresh()), { code: "ERR_SERVER", message: advice })
        relay.refuse = () => {}
    })

for (const [ what, reply, startsSweep ] of [
    [ "a full quota", { code: 8000, errmsg: "you are over your space quota, using 513 MB of 512 MB" }, true ],
    [ "a full disk", { code: 14031 }, true ],
    [ "another refusal of Atlas", { code: 8000, errmsg: "cannot create a new collection" }, false ]
])
    test(`${what} starts ${startsSweep ? "a" : "no"} sweep`, async (t) => {
        const { locks, relay } = await relayed(t), sweeps = t.mock.method(Sweeper.prototype, "makeRoom", () => {}).mock
        relay.refuse = ({ writeConcern }) => writeConcern && reply
        await assert.rejects(locks.tryLock(fresh()))
        relay.refuse = () => {}
        assert.equal(sweeps.callCount(), startsSweep ? 1 : 0)
    })
