// Instances of examples/sync or examples/shards, and a record of their work. A piece of work is named "<tenant or shard>/<number>".
import assert from "node:assert/strict"
import pg from "pg"
import { startChild, waitFor } from "../support/children.mjs"
import { atEnd } from "../support/ending.mjs"
import { page } from "./blocks.mjs"
import { standardUrl } from "./urls.mjs"

const LONG = { timeout: 120_000 }
/** The first instance creates the table. The other warnings only tell that the machine is slow. */
const HARMLESS = /^.*(IPC_MUTEX_(TABLE_CREATED|SHUTDOWN_WAITS|SELF_WAIT|LONG_HOLD)|--trace-warnings).*\n/gm
let fleets = 0

/** The locks are advisory locks, because those of a killed process are free at once. */
export async function workersOf (t, server, example) {
    const url = new URL(standardUrl(server, { ttl: 60 }))
    url.pathname = `workers_${++fleets}`
    await server.admin.query(`CREATE DATABASE ${url.pathname.slice(1)} TEMPLATE template0 OWNER "${decodeURIComponent(url.username)}"`)
    const env = { IPC_MUTEX_URL: url.href, DATABASE_URL: url.href.replace("+advisory", "").split("?")[0], PORT: "0", SHUTDOWN_TIMEOUT: "600000" }
    const pool = new pg.Pool({ connectionString: env.DATABASE_URL }).on("error", () => {}) // end() does not await its sockets
    atEnd(t, () => pool.end())
    await pool.query(page(`examples/${example}/schema.sql`))

    const instances = [], work = [], toHold = new Set()
    const errors = () => instances.map(({ stderr }) => stderr).join("").replace(HARMLESS, "")
    const until = (what, check) => waitFor(check, { ...LONG, every: 50, what: () => `${what}, after ${work.map(({ piece }) => piece)}\n${errors()}` })

    async function record (instance) {
        // message() rejects when the process has ended.
        for (let message; (message = await instance.message("work", { timeout: 3_600_000 }).catch(() => null));) {
            const { piece, begin, end } = message, finish = () => instance.send(piece)
            if (end !== undefined) {
                work.findLast((each) => each.instance === instance && each.piece === piece).end = end
                continue
            }
            work.push({ instance, piece, begin, finish, isHeld: toHold.has(piece) })
            if (!toHold.delete(piece))
                finish()
        }
    }

    return {
        errors,
        until,
        column: async (sql) => (await pool.query({ text: sql, rowMode: "array" })).rows.flat(),
        /** Each of `faults`, such as "before SELECT id" or "after interrupt", fails once. */
        async start (faults = []) {
            const main = new URL(`../../examples/${example}/main.mjs`, import.meta.url), options = { env: { ...env, FAULTS: JSON.stringify(faults) } }
            const instance = await startChild((end) => atEnd(t, end), new URL("worker-copy.mjs", import.meta.url), [ main.href ], options)
            instances.push(instance)
            record(instance)
            await instance.message("started", LONG)
            return instance
        },
        /** Keeps the next start of `piece` from ending. Resolves, when it has begun, to its `instance`, its `finish()`, and later its `end`. */
        hold (piece) {
            const from = work.length
            toHold.add(piece)
            return until(piece, () => work.slice(from).find((each) => each.piece === piece && each.isHeld))
        },
        /** Sends SIGTERM, runs `meanwhile` once the shutdown has begun, and expects a clean exit. */
        async stop (instance, meanwhile) {
            process.kill(instance.pid, "SIGTERM")
            await until("the shutdown", () => instance.stdout.includes("stopping"))
            await meanwhile?.()
            await instance.success(LONG)
        },
        async kill (instance) {
            const now = process.hrtime.bigint()
            await instance.kill()
            for (const each of work.filter((each) => each.instance === instance))
                each.end ??= now
        },
        /** The numbers of the pieces that were begun for a tenant or shard, in order. Fails if two overlapped. Call it when all instances have ended. */
        history (key) {
            const pieces = work.filter(({ piece }) => piece.startsWith(`${key}/`)).sort((a, b) => Number(a.begin - b.begin))
            for (const [ index, next ] of pieces.slice(1).entries())
                assert.ok(pieces[index].end <= next.begin, `${next.piece} began during ${pieces[index].piece}`)
            return pieces.map(({ piece }) => Number(piece.split("/")[1]))
        }
    }
}
