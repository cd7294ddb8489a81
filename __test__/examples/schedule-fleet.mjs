// Instances of an example with schedules. They share a clock, and a PostgreSQL that holds their data and their locks.
import assert from "node:assert/strict"
import pg from "pg"
import { LockManager } from "../../index.mjs"
import { worldOf } from "../jobs/world.mjs"
import { startChild, waitFor } from "../support/children.mjs"
import { page } from "./blocks.mjs"

export const LONG = { timeout: 240_000 }
/** The first instance creates the table. The other warnings only tell that the machine is slow. */
const HARMLESS = /^.*(IPC_MUTEX_(TABLE_CREATED|SHUTDOWN_WAITS|SELF_WAIT|LONG_HOLD)|--trace-warnings).*\n/gm
let fleets = 0

export async function fleetOf (t, server, example) {
    const database = `fleet_${++fleets}`, url = new URL(worldOf(server).url("").replace("rpm+pgsql", "postgres"))
    await server.admin.query(`CREATE DATABASE ${database} TEMPLATE template0 OWNER "${decodeURIComponent(url.username)}"`)
    url.pathname = database
    const env = { IPC_MUTEX_URL: url.href, DATABASE_URL: url.href.replace("+table", "").split("?")[0], PORT: "0", SHUTDOWN_TIMEOUT: "600000" }
    const pool = new pg.Pool({ connectionString: env.DATABASE_URL }).on("error", () => {}), locks = new LockManager(url.href)
    t.after(() => Promise.all([ pool.end(), locks.close() ]))
    await pool.query(page(`examples/${example}/schema.sql`))

    const all = [], running = new Set(), errors = () => all.map(({ stderr }) => stderr).join("").replace(HARMLESS, "")
    const hopeless = () => [ ...running ].some(({ result }) => result)
    const until = (what, check) => waitFor(check, { ...LONG, every: 100, what: () => `${what}\n${errors()}`, hopeless })
    const tell = (instance, message) => instance.send(message).then(() => instance.message("done", LONG))
    let now = Date.parse("2019-01-31")

    function moveTo (time) {
        now = new Date(time).getTime()
        return Promise.all([ ...running ].map((instance) => tell(instance, { now })))
    }

    return {
        locks, errors, until, tell, moveTo,
        column: async (sql) => (await pool.query({ text: sql, rowMode: "array" })).rows.flat(),
        /** The first value of each query that began with these three words. */
        calls: (start, instances = all) => instances.flatMap(({ stdout }) => stdout.match(new RegExp(`(?<=^${start}: ).*`, "gm")) ?? []),
        /** Lets backoffs pass. The clock moves by less than two hours before the wait fails. */
        tickUntil: (what, check) => until(what, () => moveTo(now + 2000).then(check)),
        /** Each of `faults` fails once. After `gate.after` calls, `gate.step` waits for the manager's shutdown or the message `open`. */
        async start ({ faults, gate, interval = 600_000 } = {}) {
            const main = new URL(`../../examples/${example}/main.mjs`, import.meta.url), CONTROLS = JSON.stringify({ now: new Date(now), faults, gate })
            const options = { env: { ...env, CONTROLS, SYNC_INTERVAL: interval, TZ: "Asia/Tokyo" }, fairShare: true }
            const instance = await startChild(t, new URL("schedule-controls.mjs", import.meta.url), [ main.href ], options)
            all.push(instance)
            running.add(instance)
            await until("the start", () => /started.*\n/.test(instance.stdout))
            return instance
        },
        stop: (...instances) => Promise.all(instances.map(async (instance) => {
            running.delete(instance)
            assert.deepEqual(await instance.kill("SIGTERM", LONG), { code: 0, signal: null }, instance.stderr)
        }))
    }
}
