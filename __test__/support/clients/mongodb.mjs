// Enough of MongoDB's protocol to administer one server process. Unlike a driver, it selects no server, repeats nothing, and is silent when idle.
import { createHash, createHmac, pbkdf2Sync, randomUUID } from "node:crypto"
import { connect } from "node:net"
import { connect as connectTls } from "node:tls"

const OP_MSG = 2013
/** The header, the flags and the kind of the one section. */
const HEAD = 21
const PATIENCE = 120_000

/** Only the tests of MongoDB need the package. */
const bson = async () => (await import("mongodb")).BSON

/** The message that carries a command, or the reply to the request with the id `responseTo`. */
export async function message (document, responseTo = 0) {
    const bytes = Buffer.concat([ Buffer.alloc(HEAD), (await bson()).serialize(document) ])
    bytes.writeInt32LE(bytes.length, 0)
    bytes.writeInt32LE(responseTo, 8)
    bytes.writeInt32LE(OP_MSG, 12)
    return bytes
}

export class MongoClient {
    #target
    #idle = []

    /** @param {{ path: string, tls?: object, key?: string }} target with the content of the server's key file, the client may do anything */
    constructor (target) {
        this.#target = target
    }

    /** Resolves with the reply, in which 64-bit integers are bigints. Rejects with the server's `code`, also for a failed write. */
    async command (document, database = "admin") {
        this.#idle = this.#idle.filter(({ destroyed }) => !destroyed)
        const socket = this.#idle.pop() ?? await this.#connect()
        return await exchange(socket, { ...document, $db: database }).finally(() => this.#idle.push(socket))
    }

    disconnect () {
        for (const socket of this.#idle.splice(0))
            socket.destroy()
    }

    async #connect () {
        const { path, tls, key } = this.#target, socket = (tls ? connectTls : connect)({ path, ...tls })
        socket.on("error", () => {}).setTimeout(PATIENCE, () => socket.destroy(new Error("no answer")))
        try {
            if (key !== undefined)
                await logIn(socket, key)
            return socket
        }
        catch (error) {
            socket.destroy()
            throw error
        }
    }
}

async function exchange (socket, document) {
    const bytes = await roundTrip(socket, await message(document))
    const reply = (await bson()).deserialize(bytes.subarray(HEAD), { useBigInt64: true, promoteBuffers: true })
    const failure = reply.ok ? reply.writeErrors?.[0] ?? reply.writeConcernError : reply
    if (failure !== undefined)
        throw Object.assign(new Error(`${Object.keys(document)[0]}: ${failure.errmsg}`), { code: failure.code })
    return reply
}

function roundTrip (socket, request) {
    return new Promise((resolve, reject) => {
        let bytes = Buffer.alloc(0)
        const closed = () => reject(socket.errored ?? new Error("the connection has ended"))
        const received = (more) => {
            bytes = Buffer.concat([ bytes, more ])
            if (bytes.length >= HEAD && bytes.length >= bytes.readInt32LE(0)) {
                socket.off("data", received).off("close", closed).unref()
                resolve(bytes)
            }
        }
        if (socket.destroyed)
            closed()
        else
            socket.on("data", received).on("close", closed).ref().write(request)
    })
}

/** SCRAM-SHA-256, as the members of a set log in at each other. The account needs no primary, and `enableTestCommands` offers it in "admin". */
async function logIn (socket, key) {
    const step = (command, text) => exchange(socket, { ...command, payload: Buffer.from(text), $db: "admin" })
    const hmac = (secret, text) => createHmac("sha256", secret).update(text).digest()
    const first = `n=__system,r=${randomUUID()}`
    const { conversationId, payload } = await step({ saslStart: 1, mechanism: "SCRAM-SHA-256", options: { skipEmptyExchange: true } }, `n,,${first}`)
    const [ nonce, salt, rounds ] = String(payload).split(",").map((field) => field.slice(2)), last = `c=biws,r=${nonce}`
    const clientKey = hmac(pbkdf2Sync(key, Buffer.from(salt, "base64"), Number(rounds), 32, "sha256"), "Client Key")
    const signature = hmac(createHash("sha256").update(clientKey).digest(), `${first},${payload},${last}`)
    await step({ saslContinue: 1, conversationId }, `${last},p=${clientKey.map((byte, at) => byte ^ signature[at]).toString("base64")}`)
}
