// Each mistake in a URL or a deployment gives an error that names its cause and shows no secret.
// time limit: 900 s
import assert from "node:assert/strict"
import { once } from "node:events"
import { createServer } from "node:net"
import { after, test } from "node:test"
import { inspect } from "node:util"
import { message } from "../support/clients/mongodb.mjs"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { mongodb, tlsFiles } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { LONG, cycle, failure, manager, managerAt } from "./managers.mjs"

watchLeaks({ grace: 120_000 })
const password = "hunter2@:/%"
const server = await mongodb(after, { password, tls: true }), { admin } = server
/** Longer than a test may take, so the error must come without a wait. */
const AT_ONCE = { connect_timeout: 600 }

/** The code and the message of the error of a try, which must not show the password. */
async function refusalOf (locks) {
    const error = await failure(locks.tryLock(`lock-${Math.random()}`))
    assert.doesNotMatch(inspect(error, { depth: 9, showHidden: true }), /hunter2/)
    return `${error.code} ${error.message}`
}

const refusal = (code, cause) => new RegExp(`^${code} .*(?:${cause.source})`)
const refuses = async (locks, code, cause) => assert.match(await refusalOf(locks), refusal(code, cause))

/** For causes that may pass, and that a client therefore reports after `connect_timeout`. A busy machine may not even connect in that time. */
function refusesSoon (locks, code, cause) {
    let last
    return waitFor(async () => refusal(code, cause).test(last = await refusalOf(locks)), { ...LONG, what: () => `an error with ${cause}, not ${last}` })
}

test("the role readWrite suffices, over TLS", async (t) => {
    assert.ok(await cycle(manager(t, server)))
})

const RIGHTS = /on the collection ipc_mutex_records: queries need find, and locks also insert, update and createIndex$/

test("the rights that a refusal names suffice", async (t) => {
    const privileges = [ { resource: { db: "narrow", collection: "ipc_mutex_records" }, actions: [ "find", "insert", "update", "createIndex" ] } ]
    await admin.command({ createRole: "locks", privileges, roles: [] }, "narrow")
    await admin.command({ createUser: "narrow", pwd: password, roles: [ "locks" ] }, "narrow")
    const locks = manager(t, server, {}, { user: "narrow", database: "narrow" })
    assert.deepEqual(await locks.withLock("a", async () => (await locks.query()).held.map(({ name }) => name)), [ "a" ])
    assert.equal((await locks.once("job", { at: new Date(1000) }, () => {})).ran, true)
    await (await locks.reserve("seat", 60_000)).release()
    const hasClock = async () => (await admin.command({ count: "ipc_mutex_records", query: { _id: "clock" } }, "narrow")).n === 1
    await waitFor(hasClock, { ...LONG, what: "the indexes" })
})

const MISTAKES = {
    "a wrong password": [ {}, { password: "hunter22" }, "ERR_AUTH", /password/ ],
    "a wrong authSource": [ { authSource: "admin" }, {}, "ERR_AUTH", /authSource/ ],
    "no login": [ {}, { user: undefined, password: undefined }, "ERR_AUTH", /requires a login/ ],
    "another database": [ { authSource: "app" }, { database: "other" }, "ERR_AUTH", RIGHTS ],
    "a wrong CA": [ { tlsCAFile: tlsFiles.unknownCa }, {}, "ERR_TLS", /unknown CA/ ],
    "no CA": [ { tlsCAFile: undefined }, {}, "ERR_TLS", /unknown CA/ ],
    "a standalone server in place of a set": [ { replicaSet: "rs" }, {}, "ERR_SERVER", /standalone/ ]
}

for (const [ mistake, [ params, where, code, cause ] ] of Object.entries(MISTAKES))
    test(`${mistake} is named at once`, (t) => refuses(manager(t, server, { ...AT_ONCE, ...params }, where), code, cause))

test("a URL without TLS is told that the server may need it", (t) =>
    refusesSoon(manager(t, server, { tls: undefined, tlsCAFile: undefined, connect_timeout: 2 }), "ERR_CONNECT", /tls=true/))

test("the role read can look, and cannot lock", async (t) => {
    await admin.command({ createUser: "reader", pwd: password, roles: [ "read" ] })
    await manager(t, server).lock("shown")
    const reader = manager(t, server, AT_ONCE, { user: "reader" })
    assert.deepEqual((await reader.query()).held.map(({ name }) => name), [ "shown" ])
    await refuses(reader, "ERR_AUTH", RIGHTS)
})

test("a client's certificate logs in once it has a user", async (t) => {
    const params = { ...AT_ONCE, authMechanism: "MONGODB-X509", tlsCertificateKeyFile: server.clientPem }
    const certified = () => manager(t, server, params, { user: undefined, password: undefined })
    await refuses(certified(), "ERR_AUTH", /no user for the client's certificate/)
    await admin.command({ createUser: "CN=client", roles: [ { role: "readWrite", db: "app" } ] }, "$external")
    assert.ok(await cycle(certified()))
})

const UNSUPPORTED = {
    "MongoDB 4.4": [ { maxWireVersion: 9, topologyVersion: { counter: 0 } }, /5\.0/ ],
    "a server without MongoDB's operators": [ { maxWireVersion: 13, topologyVersion: { counter: 0 } }, /is not supported/ ],
    "FerretDB": [ { maxWireVersion: 21 }, /only imitates MongoDB/ ],
    "FerretDB with the name of a set": [ { maxWireVersion: 21, setName: "rs0" }, /only imitates MongoDB/ ],
    "DocumentDB": [ { maxWireVersion: 21, msg: "isdbgrid" }, /only imitates MongoDB/ ]
}

for (const [ kind, [ fields, cause ] ] of Object.entries(UNSUPPORTED))
    test(`${kind} is refused at once`, async (t) => {
        const hello = { ok: 1, ismaster: true, isWritablePrimary: true, minWireVersion: 0, localTime: new Date(), ...fields }
        const refusal = { ok: 0, code: 115, codeName: "CommandNotSupported", errmsg: "Feature not supported: $$NOW" }
        const mock = createServer((socket) => socket.on("error", () => {}).on("data", async (request) => {
            socket.write(await message(/ismaster|hello|ping/i.test(request.toString("latin1")) ? hello : refusal, request.readInt32LE(4)))
        }))
        await once(mock.listen(0, "127.0.0.1"), "listening")
        atEnd(t, () => mock.close())
        await refuses(managerAt(t, `mongodb://127.0.0.1:${mock.address().port}/app?connect_timeout=600`), "ERR_SERVER", cause)
    })

test("a set of two", async (t) => {
    const set = await mongodb(t, { password, nodes: 2 }), primary = await set.primary(), secondary = set.nodes.find((node) => node !== primary)
    const impatient = (t) => manager(t, set, { ttl: 3, connect_timeout: 3 })
    await manager(t, set).open()

    await t.test("a wrong password is named at once", (t) => refuses(manager(t, set, AT_ONCE, { password: "hunter22" }), "ERR_AUTH", /password/))

    await t.test("the name of another set is refused at once", (t) =>
        refuses(manager(t, set, { ...AT_ONCE, replicaSet: "other" }), "ERR_SERVER", /not in the replica set/))

    await t.test("a direct connection to a secondary says so", (t) =>
        refuses(manager(t, set, { ...AT_ONCE, directConnection: true }, secondary.port), "ERR_SERVER", /secondary/))

    // On 5.0, an index that no majority has yet blocks reads, which gives another error.
    await waitFor(async () => (await set.admin.documents({ _id: "clock" })).length === 1, { ...LONG, what: "the indexes" })
    await secondary.kill()
    await t.test("a primary without a majority says so", (t) => refusesSoon(impatient(t), "ERR_CONNECT", /majority/))

    await primary.command({ replSetStepDown: 600, force: true })
    await t.test("a set that cannot elect says that it has no primary", (t) => refusesSoon(impatient(t), "ERR_CONNECT", /no primary/))
})
