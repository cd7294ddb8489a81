// The driver's contract: `swapped` is true exactly if the table now holds that swap. Seeded swaps, mostly of equal bodies, on tables that others have altered.
// time limit: 600 s
import assert from "node:assert/strict"
import { after, test } from "node:test"
import { records } from "../reservations/sweeping.mjs"
import { atEnd } from "../support/ending.mjs"
import { watchLeaks } from "../support/leaks.mjs"
import { startProxy } from "../support/proxy.mjs"
import { mysql } from "../support/servers.mjs"
import { waitFor } from "../support/waiting.mjs"
import { apart, cycle, manager } from "./managers.mjs"

watchLeaks()
const servers = [ await mysql(after, { software: "mariadb" }), await mysql(after, { software: "mysql" }) ]
const IDS = [ "a", "b", "c", "d", "e", "f" ], ROUNDS = 30, FOUND_ROWS = 0x2
const EVENTS = [ "BEFORE", "AFTER" ].flatMap((time) => [ "INSERT", "UPDATE", "DELETE" ].map((event) => `${time} ${event}`))

const trigger = (table, event, action) => `CREATE TRIGGER ${table}_${event.replace(" ", "_")} ${event} ON ${table} FOR EACH ROW ${action}`
const audit = (table) =>
    [ `CREATE TABLE ${table}_log (n INT AUTO_INCREMENT PRIMARY KEY)`, ...EVENTS.map((event) => trigger(table, event, `INSERT INTO ${table}_log VALUES ()`)) ]
const versioning = (table) => [ `ALTER TABLE ${table} ADD SYSTEM VERSIONING` ]

/** The statements that make each kind of table. */
const kindsOf = ({ software }) => ({
    "a plain table": () => [],
    "audit triggers": audit,
    "a trigger that stamps each row": (table) =>
        [ `ALTER TABLE ${table} ADD touched INT NOT NULL DEFAULT 0`, trigger(table, "BEFORE UPDATE", "SET NEW.touched = OLD.touched + 1") ],
    "a column with ON UPDATE": (table) => [ `ALTER TABLE ${table} ADD updated_at TIMESTAMP(6) NULL ON UPDATE CURRENT_TIMESTAMP(6)` ],
    "triggers that set the insert id": (table) => [
        `CREATE TABLE ${table}_counter (n BIGINT)`,
        `INSERT INTO ${table}_counter VALUES (7)`,
        ...EVENTS.map((event) => trigger(table, event, `UPDATE ${table}_counter SET n = LAST_INSERT_ID(n + 1)`))
    ],
    ...software === "mariadb" && {
        "system versioning": versioning,
        "system versioning and audit triggers": (table) => [ ...versioning(table), ...audit(table) ]
    }
})

function picker () {
    let state = Number(process.env.IPC_MUTEX_TEST_SEED ?? 1) % 0x7ffffffe + 1
    return (choices) => choices[(state = state * 48271 % 0x7fffffff) % choices.length]
}

/** A swap of a record that is `stored`. It expects no record, the stored version, or an outdated one. */
function someSwap (pick, id, stored) {
    const current = stored?.version ?? 2, number = pick([ undefined, undefined, current, current, current - 1 ])
    const body = pick([ "same", "same", "same", "other", ...number === undefined ? [] : [ undefined, undefined ] ])
    return { id, body, expect: number && { number, tag: null } }
}

/** `answers` are those of all processes that have sent `swap`. The table had `before`, and has `now`. */
function judge (swap, answers, before, now) {
    const applies = swap.expect?.number === before?.version, what = JSON.stringify({ swap, before, now, answers })
    assert.equal(answers.filter(({ swapped }) => swapped).length, Number(applies), what)
    assert.equal(now?.version !== before?.version, applies, what)
    assert.equal(now?.body, applies ? swap.body : before?.body, what)
    for (const { records: [ record ] } of answers.filter(({ swapped }) => swapped || !applies))
        assert.deepEqual(record && { version: record.version.number, body: record.body }, now, what)
}

/** A relay that can set `FOUND_ROWS` in each login, as some proxies do. It cuts all connections in place of a write of the id "dropped". */
async function relay (t, server, setsFoundRows) {
    const proxy = await startProxy(server)
    atEnd(t, () => proxy.close())
    proxy.screen((request) => {
        const isLogin = request[3] === 1
        if (isLogin && setsFoundRows)
            request[4] |= FOUND_ROWS
        if (request.includes(Buffer.from("dropped").toString("hex")))
            proxy.reset()
    })
    return proxy
}

let tables = 0
for (const server of servers)
    for (const [ kind, statements ] of Object.entries(kindsOf(server)))
        for (const setsFoundRows of [ false, true ])
            test(`${server.software}: a swap reports what the table holds, with ${kind}${setsFoundRows ? ", behind FOUND_ROWS" : ""}`, async (t) => {
                const table = `swapped${tables++}`, pick = picker()
                const connect = async () => records(t, server.url("", { ...apart(), table }, (await relay(t, server, setsFoundRows)).port))
                const first = await connect(), second = await connect()
                for (const statement of statements(table))
                    await server.admin.query(statement)
                const read = async () => {
                    const rows = await server.admin.query(`SELECT id, version, body FROM ${table} WHERE body IS NOT NULL`)
                    return new Map(rows.map(([ id, version, body ]) => [ id, { version: Number(version), body } ]))
                }
                for (let round = 0; round < ROUNDS; round++) {
                    // After a write without an answer, the next transaction has a barrier.
                    if (round % 8 === 7) {
                        await assert.rejects(first.perform({ id: "dropped", body: "same" }), { code: "ERR_CONNECT" })
                        await waitFor(() => first.perform({ id: "unused" }), { what: "a new connection" })
                    }
                    const before = await read(), senders = pick([ [ first ], [ first ], [ first, second ] ])
                    const swaps = pick([ [ pick(IDS) ], IDS, IDS ]).map((id) => someSwap(pick, id, before.get(id)))
                    const answers = await Promise.all(swaps.map((swap) => Promise.all(senders.map(({ perform }) => perform({ ...swap })))))
                    const now = await read()
                    swaps.forEach((swap, index) => judge(swap, answers[index], before.get(swap.id), now.get(swap.id)))
                }
                assert.equal((await server.admin.query(`SELECT 1 FROM ${table} WHERE space = 'sync'`)).length, 1)
            })

for (const server of servers)
    test(`${server.software}: the proofs in a batch bypass the query cache only on MariaDB, where each would cost the rest of the batch`, async (t) => {
        const proxy = await startProxy(server), sent = []
        atEnd(t, () => proxy.close())
        proxy.screen((bytes) => sent.push(bytes))
        const locks = manager(t, server, { sslmode: "disable" }, proxy.port)
        const proofs = await waitFor(async () => {
            await Promise.all(IDS.map((id) => cycle(locks, id)))
            return String(Buffer.concat(sent)).match(/SELECT \w* ?LAST_INSERT_ID\(\) LIMIT/g)
        }, { timeout: 120_000, what: "a batch" })
        assert.deepEqual([ ...new Set(proofs.map((proof) => proof.includes("SQL_NO_CACHE"))) ], [ server.software === "mariadb" ])
    })
