// One process of a private MongoDB: a mongod or a mongos.
import { join } from "node:path"
import { MongoClient } from "../clients/mongodb.mjs"
import { waitFor } from "../waiting.mjs"
import { Daemon } from "./daemon.mjs"

export class MongoNode extends Daemon {
    #client

    /** `how` is that of a `Daemon`, and `access` has `tls` and `key` for the tests' own client. */
    constructor ({ host, port }, how, access) {
        super({ ...how, args: [ `--bind_ip=${host}`, `--port=${port}`, `--unixSocketPrefix=${how.folder}`, ...how.args ], patience: 60_000 })
        this.port = port
        this.address = `${host}:${port}`
        // No fault of the network touches a Unix socket, and it does not count among the connections of clients.
        this.#client = new MongoClient({ path: join(how.folder, `mongodb-${port}.sock`), ...access })
    }

    get isUp () { return this.running && !this.paused }

    command (document, database) { return this.#client.command(document, database) }
    disconnect () { this.#client.disconnect() }
    hello () { return this.command({ hello: 1 }) }

    /** Resolves when the process answers. */
    async start () {
        this.disconnect()
        await super.start()
        await waitFor(() => this.hello(), { timeout: 180_000, every: 50, what: () => `MongoDB to start:\n${this.output}`, hopeless: () => !this.running })
    }
}
