// A plain MySQL client for the tests' own view of a server: a user without a password, and one statement per query.
import { connect } from "node:net"

const FOUND_ROWS = 0x2, PROTOCOL_41 = 0x200, WITH_DATABASE = 0x8, SECURE = 0x8000, PLUGINS = 0x80000, UTF8MB4 = 45
const OK = 0, NULL = 0xfb, END = 0xfe, SWITCH_PLUGIN = 0xfe, ERROR = 0xff

/** Connects on the first query and again after a cut. */
export class MysqlClient {
    #login
    #socket
    #packets
    #last = Promise.resolve()

    /** @param {{ path: string, user: string, database: string, foundRows?: boolean }} login with `foundRows`, ROW_COUNT() counts matched rows */
    constructor (login) {
        this.#login = login
    }

    /** Resolves with the rows, each an array of texts and nulls. A server's error has its number as `code`. Queries queue. */
    query (sql) {
        const result = this.#last.then(async () => {
            if (!this.#socket?.writable)
                await this.#connect()
            this.#socket.ref()
            this.#write(0, Buffer.from(`\x03${sql}`))
            if ((await this.#read())[0] === OK)
                return []
            await this.#list() // the columns
            return (await this.#list()).map(row)
        })
        this.#last = result.catch(() => {}).then(() => this.#socket.unref())
        return result
    }

    disconnect () {
        this.#socket?.destroy()
    }

    async #connect () {
        const { path, user, database, foundRows } = this.#login
        this.#socket = connect(path).on("error", () => {})
        this.#packets = packets(this.#socket)
        await this.#read()
        const head = Buffer.alloc(32)
        head.writeUInt32LE(PROTOCOL_41 | WITH_DATABASE | SECURE | PLUGINS | (foundRows ? FOUND_ROWS : 0))
        head[8] = UTF8MB4
        this.#write(1, Buffer.concat([ head, Buffer.from(`${user}\0\0${database}\0caching_sha2_password\0`) ]))
        if ((await this.#read())[0] === SWITCH_PLUGIN) {
            this.#write(3, Buffer.alloc(0))
            await this.#read()
        }
    }

    #write (sequence, body) {
        const head = Buffer.from([ 0, 0, 0, sequence ])
        head.writeUIntLE(body.length, 0, 3)
        this.#socket.write(Buffer.concat([ head, body ]))
    }

    async #read () {
        const { value, done } = await this.#packets.next()
        if (done)
            throw new Error("connection closed")
        if (value[0] === ERROR)
            throw Object.assign(new Error(value.toString("utf8", 3)), { code: value.readUInt16LE(1) })
        return value
    }

    async #list () {
        const found = []
        for (let packet = await this.#read(); packet[0] !== END; packet = await this.#read())
            found.push(packet)
        return found
    }
}

async function* packets (socket) {
    let input = Buffer.alloc(0)
    for await (const chunk of socket) {
        input = Buffer.concat([ input, chunk ])
        while (input.length >= 4 && input.length >= 4 + input.readUIntLE(0, 3)) {
            const end = 4 + input.readUIntLE(0, 3)
            yield input.subarray(4, end)
            input = input.subarray(end)
        }
    }
}

function row (packet) {
    const values = []
    for (let at = 0; at < packet.length;) {
        const first = packet[at++]
        if (first === NULL) {
            values.push(null)
            continue
        }
        const width = { 0xfc: 2, 0xfd: 3 }[first] ?? 0
        const end = at + width + (width > 0 ? packet.readUIntLE(at, width) : first)
        values.push(packet.toString("utf8", at + width, end))
        at = end
    }
    return values
}
