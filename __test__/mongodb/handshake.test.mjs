// Our handshake and login beside those of MongoDB's own client, as a relay sees them. Hosted services accept what that client sends.
import assert from "node:assert/strict"
import { once } from "node:events"
import { connect, createServer } from "node:net"
import { after, test } from "node:test"
import { BSON, MongoClient } from "mongodb"
import { LockManager } from "../../index.mjs"
import { mongodb } from "../support/servers.mjs"

const OP_QUERY = 2004
const server = await mongodb(after, { password: true })

function commandOf (message) {
    // OP_QUERY has a namespace and two counts before its document.
    const isQuery = message.readInt32LE(12) === OP_QUERY, at = isQuery ? message.indexOf(0, 20) + 9 : 21
    const command = BSON.deserialize(message.subarray(at, at + message.readInt32LE(at)), { promoteBuffers: true })
    return isQuery ? { ...command, $db: message.toString("latin1", 20, message.indexOf(".", 20)) } : command
}

/** Runs `client` with a relay's port, and resolves to the commands of the first connection that has finished a login. */
async function recorded (client) {
    const connections = [], sockets = []
    const relay = createServer((socket) => {
        const onward = connect(server.port, server.host), commands = []
        let bytes = Buffer.alloc(0)
        connections.push(commands)
        sockets.push(socket, onward)
        socket.on("data", (more) => {
            for (bytes = Buffer.concat([ bytes, more ]); bytes.length >= 4 && bytes.length >= bytes.readInt32LE(0);) {
                commands.push(commandOf(bytes))
                bytes = bytes.subarray(bytes.readInt32LE(0))
            }
        })
        socket.on("error", () => {}).pipe(onward).on("error", () => {}).pipe(socket)
    })
    await once(relay.listen(0, "127.0.0.1"), "listening")
    try {
        await client(relay.address().port)
        return connections.find((commands) => commands.some(({ saslContinue }) => saslContinue))
    }
    finally {
        relay.close()
        for (const socket of sockets)
            socket.destroy()
    }
}

/** What a server can tell apart, without nonces and proofs. A client may start the login within its greeting. */
function summary ([ hello, ...commands ]) {
    const start = commands.find(({ saslStart }) => saslStart) ?? hello.speculativeAuthenticate
    const { driver, os } = hello.client
    return {
        greeting: [ Object.keys(hello)[0].toLowerCase(), hello.$db, hello.helloOk ],
        metadata: [ typeof driver.name, typeof driver.version, typeof os.type, BSON.calculateObjectSize(hello.client) <= 512 ],
        start: [ start.mechanism, start.$db ?? start.db, start.options, String(start.payload).replace(/,r=[^,]{24,}$/, ",r=nonce") ],
        steps: commands.filter(({ saslContinue }) => saslContinue).map(({ payload, ...rest }) =>
            ({ ...rest, payload: String(payload).replace(/,r=[^,]+,p=(.+)/, (_, proof) => `,r=nonce,p=${proof.length}`) }))
    }
}

for (const [ what, { user, password = "s3cret", source = "app", mechanisms, params } ] of Object.entries({
    "a user with both mechanisms": { user: "both" },
    "a user of admin with only SCRAM-SHA-1": { user: "old", source: "admin", mechanisms: [ "SCRAM-SHA-1" ], params: { authSource: "admin" } },
    "authMechanism=SCRAM-SHA-1": { user: "one", params: { authMechanism: "SCRAM-SHA-1" } },
    "authMechanism=SCRAM-SHA-256": { user: "two", params: { authMechanism: "SCRAM-SHA-256" } },
    "punctuation in user and password": { user: "a=b,c@d", password: "p@ss:/?#%+ ," },
    "a password that SASLprep changes, and a user that it must not change": { user: "\u2168", password: "I\u00ADV\u2163" },
    "such a password with SCRAM-SHA-1, which takes it as it is": { user: "raw", password: "I\u00ADV\u2163", mechanisms: [ "SCRAM-SHA-1" ] }
}))
    test(`both clients greet and log in alike: ${what}`, async () => {
        await server.admin.command({ createUser: user, pwd: password, roles: [ { role: "readWrite", db: "app" } ], mechanisms }, source)
        const theirs = await recorded(async (port) => {
            const client = new MongoClient(server.uri(params, { port, user, password }))
            await client.db().collection("orders").findOne().finally(() => client.close())
        })
        const ours = await recorded(async (port) => {
            const locks = new LockManager(server.uri({ ...params, connect_timeout: 60 }, { port, user, password }))
            await locks.withLock("order", () => {}).finally(() => locks.close())
        })
        assert.deepEqual(summary(ours), summary(theirs))
        assert.deepEqual(Object.keys(ours[0]).slice(1).filter((field) => !(field in theirs[0])), [], "fields that only our greeting has")
        assert.equal(ours[0].saslSupportedMechs, theirs[0].saslSupportedMechs)
    })
