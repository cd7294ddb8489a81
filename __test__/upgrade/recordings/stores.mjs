// Copies all that the package has stored from a server into JSON, and back to a new server. A restore renews the leases and changes no other value.
import assert from "node:assert/strict"
import { connect } from "node:net"
import { PgClient } from "../../support/clients/pg.mjs"
import { atEnd } from "../../support/ending.mjs"
import { base64, contractStores, text } from "../../support/servers.mjs"
import { isInvalidKey } from "../../support/servers/consul.mjs"
import { waitFor } from "../../support/waiting.mjs"
import { LEASE, LONG } from "./subjects.mjs"

const LEASE_MS = LEASE.ttl * 1000

const literals = (row) => row.map((value) => value === null ? "NULL" : `'${String(value).replaceAll("'", "''")}'`).join(", ")

const redis = {
    async dump ({ admin }) {
        const READS = { string: [ "GET" ], hash: [ "HGETALL" ], zset: [ "ZRANGE", 0, -1, "WITHSCORES" ] }, keys = []
        for (const key of (await admin.command("KEYS", "*")).sort()) {
            const type = await admin.command("TYPE", key), [ command, ...rest ] = READS[type]
            keys.push({ key, type, expires: await admin.command("PTTL", key) >= 0, value: await admin.command(command, key, ...rest) })
        }
        return { at: Date.now(), keys }
    },
    async restore ({ admin, host, port }, { at, keys }, t) {
        // A waiter holds back others only while it listens.
        const channels = [ ...new Set(JSON.stringify(keys).match(/IPC-Mutex-rpm:ipc-mutex:[\w:]+/g)) ]
        const listener = connect(port, host).on("error", () => {}).resume()
        atEnd(t, () => listener.destroy())
        listener.write(`SUBSCRIBE ${channels.join(" ")}\r\n`)
        await waitFor(async () => (await admin.command("PUBSUB", "CHANNELS")).length === channels.length, { what: "the subscriptions" })
        const age = Date.now() - at
        for (const { key, type, expires, value } of keys) {
            if (type === "zset")
                for (let index = 0; index < value.length; index += 2) {
                    const score = Number(value[index + 1]), isLeaseEnd = !key.endsWith(":queue") && score > 0
                    await admin.command("ZADD", key, isLeaseEnd ? score + age : score, value[index])
                }
            else
                await admin.command(type === "hash" ? "HSET" : "SET", key, ...[ value ].flat())
            if (expires)
                await admin.command("PEXPIRE", key, LEASE_MS)
        }
    }
}

/** A server under `volatile-lru` that has evicted one held lock and one reservation, of which only the ledger knows. */
const evicting = {
    ...redis,
    start: () => contractStores.redis.start({ config: [ "maxmemory 1gb", "maxmemory-policy volatile-lru" ] }),
    async dump (server) {
        assert.equal(await server.admin.command("DEL", `${LONG}/lock.IPC-Mutex-rpm`, "{extended/lock.IPC-Mutex-rpm}:reservation"), 2)
        return await redis.dump(server)
    }
}

const pgsql = {
    async dump ({ admin }) {
        const locks = await admin.query(`SELECT pid, application_name, granted,
                format('pg_advisory_lock%s(%s)', CASE mode WHEN 'ShareLock' THEN '_shared' END,
                    CASE objsubid WHEN 1 THEN (classid::bigint << 32 | objid::bigint)::text ELSE classid::int || ', ' || objid::int END)
            FROM pg_locks JOIN pg_stat_activity USING (pid) WHERE locktype = 'advisory' ORDER BY pid, granted DESC, 4`)
        const sessions = {}
        for (const [ pid, application, granted, call ] of locks)
            (sessions[pid] ??= { application, holds: [], awaits: [] })[granted === "t" ? "holds" : "awaits"].push(call)
        const hasReservations = (await admin.query("SELECT FROM pg_tables WHERE schemaname = 'ipc_mutex'")).length > 0
        return {
            sessions: Object.values(sessions),
            marks: await admin.query("SELECT * FROM ipc_mutex_marks ORDER BY 1"),
            records: hasReservations ? await table.dump({ admin }) : undefined
        }
    },
    async restore ({ admin, host, port, user }, { sessions, marks, records }, t) {
        if (records !== undefined)
            await table.restore({ admin }, records)
        for (const row of marks)
            await admin.query(`INSERT INTO ipc_mutex_marks VALUES (${literals(row)})`)
        const clients = sessions.map(({ application }) => new PgClient({ host, port }, { user, database: "postgres", application }))
        atEnd(t, () => clients.forEach((client) => client.disconnect()))
        for (const [ index, { holds } ] of sessions.entries())
            await clients[index].query(`SELECT ${holds}`)
        const awaited = sessions.flatMap(({ awaits }, index) => awaits.map((call) => clients[index].query(`SELECT ${call}`).catch(() => {})))
        await waitFor(async () => (await admin.query("SELECT pid FROM pg_locks WHERE NOT granted")).length === awaited.length, { what: "the waiters" })
    },
    notRestored: [ "since" ]
}

const table = {
    async dump ({ admin }) {
        const schema = await admin.query(`SELECT format('CREATE TABLE ipc_mutex.records (%s)',
                string_agg(concat_ws(' ', attname, format_type(atttypid, atttypmod),
                    'COLLATE ' || nullif(nullif(attcollation, 0), 100)::regcollation, CASE WHEN attnotnull THEN 'NOT NULL' END), ', ' ORDER BY attnum))
                FROM pg_attribute WHERE attrelid = 'ipc_mutex.records'::regclass AND attnum > 0
            UNION ALL SELECT 'ALTER TABLE ipc_mutex.records ADD ' || pg_get_constraintdef(oid)
                FROM pg_constraint WHERE conrelid = 'ipc_mutex.records'::regclass AND contype = 'p'
            UNION ALL SELECT pg_get_indexdef(indexrelid) FROM pg_index WHERE indrelid = 'ipc_mutex.records'::regclass AND NOT indisprimary`)
        return { schema: schema.flat(), rows: await admin.query("SELECT * FROM ipc_mutex.records ORDER BY key") }
    },
    restore: ({ admin }, { schema, rows }) => admin.query([
        "SET LOCAL ROLE tester", "CREATE SCHEMA ipc_mutex", ...schema, ...rows.map((row) => `INSERT INTO ipc_mutex.records VALUES (${literals(row)})`),
        `UPDATE ipc_mutex.records SET written_at = ${Date.now()} WHERE key LIKE 'beat/%'`
    ].join(";")),
    heartbeats: ({ rows }) => rows.filter(([ key, , , , body ]) => key.startsWith("beat/") && body !== null)
}

const mysql = {
    dump: async ({ admin }) => ({
        schema: (await admin.query("SHOW CREATE TABLE ipc_mutex_records"))[0][1],
        rows: await admin.query("SELECT HEX(digest), space, id, version, deleted_at, body FROM ipc_mutex_records ORDER BY space, id")
    }),
    async restore ({ admin }, { schema, rows }) {
        const bytes = (value) => value === null ? "NULL" : `X'${Buffer.from(value).toString("hex")}'`
        await admin.query(schema)
        for (const [ digest, space, id, version, deletedAt, body ] of rows)
            await admin.query(`INSERT INTO ipc_mutex_records (digest, space, id, version, deleted_at, body)
                VALUES (X'${digest}', '${space}', ${bytes(id)}, ${space === "beat" ? Date.now() * 1000 : version}, ${deletedAt}, ${bytes(body)})`)
    },
    heartbeats: ({ rows }) => rows.filter(([ , space, , , , body ]) => space === "beat" && body !== null)
}

const mongodb = {
    /** `write` matters only to the call that has set it. */
    dump: async ({ admin }) => (await admin.documents())
        .map(({ _id, version, space, body, deletedAt }) => ({ _id, version: version?.toString(), space, body, deletedAt })),
    restore: ({ admin }, documents) => admin.command({ insert: "ipc_mutex_records", documents: documents.map(({ version, deletedAt, ...rest }) => (
        { ...rest, version: version && BigInt(rest.space === "beat" ? Date.now() * 1000 : version), deletedAt: deletedAt && new Date(deletedAt) }
    )) }),
    heartbeats: (documents) => documents.filter(({ space }) => space === "beat")
}

const consul = {
    dump: async ({ admin }) => (await admin.call("GET", "/v1/kv/IPC-Mutex-RPM/?recurse"))
        .sort((a, b) => a.CreateIndex - b.CreateIndex)
        .map(({ Key, Value, Flags, Session }) => ({ key: Key, value: text(Value ?? ""), flags: Flags, session: Session })),
    async restore ({ admin }, keys) {
        // Consul chooses the id of a session.
        let json = JSON.stringify(await admin.validatesKeys() ? keys.filter(({ key }) => !isInvalidKey(key)) : keys)
        for (const recorded of new Set(json.match(/[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}/g)))
            json = json.replaceAll(recorded, (await admin.call("PUT", "/v1/session/create", { LockDelay: "0s", NodeChecks: [] })).ID)
        for (const { key, value, flags, session } of JSON.parse(json))
            await admin.call("PUT", "/v1/txn", [ { KV: { Verb: session ? "lock" : "set", Key: key, Value: base64(value), Flags: flags, Session: session } } ])
    },
    refusedNames: async ({ admin }, names) => await admin.validatesKeys() ? names.filter((name) => isInvalidKey(encodeURIComponent(name))) : [],
    notRestored: [ "token" ]
}

const etcd = {
    dump: async ({ admin }) => (await admin.keys())
        .sort((a, b) => Number(a.createRevision - b.createRevision))
        .map(({ key, value, lease }) => ({ key, value, lease })),
    async restore ({ admin }, keys) {
        for (const ID of new Set(keys.map(({ lease }) => lease).filter(Boolean)))
            await admin.call("/v3/lease/grant", { ID, TTL: LEASE.ttl })
        for (const { key, value, lease } of keys)
            await admin.call("/v3/kv/put", { key: base64(key), value: base64(value), lease })
    },
    notRestored: [ "token" ]
}

const kubernetes = {
    dump: async ({ admin }) => (await admin.leases())
        .map(({ metadata: { name, labels, annotations }, spec }) => ({ metadata: { name, labels, annotations }, spec })),
    async restore ({ admin }, leases) {
        for (const lease of leases)
            await admin.call("POST", admin.path(), lease)
    },
    heartbeats: (leases) => leases.filter(({ metadata }) => metadata.labels["ipc-mutex/space"] === "beat"),
    notRestored: [ "token" ]
}

/**
 * @type {Record<string, { dump: Function, restore: Function, start?: Function, heartbeats?: Function, notRestored?: string[] }>}
 * `heartbeats` finds those of the record engine in a dump. `notRestored` names the properties of `LockInfo` that the server itself assigns.
 */
export const STORES = { redis, "redis-evicting": evicting, pgsql, "pgsql+table": table, mysql, mongodb, consul, etcd, kubernetes }

/** A server that ends with test `t`. */
export async function startStore (t, name) {
    const server = await (STORES[name]?.start ?? contractStores[name].start)()
    atEnd(t, () => server.close())
    // Advisory locks create a table for their reservations.
    if (name === "pgsql")
        await server.admin.query(`GRANT CREATE ON DATABASE postgres TO ${server.user}`)
    return server
}
