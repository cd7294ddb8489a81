// examples/recipes/fenced.mjs on PostgreSQL.
import assert from "node:assert/strict"
import { after, test } from "node:test"
import pg from "pg"
import { postgresAccounts } from "../../examples/recipes/accounts.mjs"
import { changeBalance } from "../../examples/recipes/fenced.mjs"
import { testFencedRecipe } from "../examples/fenced.mjs"
import { atEnd } from "../support/ending.mjs"
import { postgres } from "../support/servers.mjs"

const server = await postgres(after, { database: "postgres", mayCreate: true })
const { user, password, host, port } = server.address(), settings = { user, password, host, port, database: "postgres" }

function poolOf (t) {
    // `end()` resolves before the connections have closed, so the server's shutdown can still reach one.
    const pool = new pg.Pool(settings).on("error", () => {})
    atEnd(t, () => pool.end())
    return pool
}

async function query (text) {
    const client = new pg.Client(settings)
    await client.connect()
    return (await client.query({ text, rowMode: "array" }).finally(() => client.end())).rows
}

await query("CREATE SCHEMA AUTHORIZATION CURRENT_USER")
const setUp = testFencedRecipe({ poolOf, query, accountsOf: postgresAccounts, blocked: "SELECT 1 FROM pg_locks WHERE NOT granted" })

test("if the server ends an idle transaction, the call rejects and writes nothing", async (t) => {
    const { locks, pool, add, stored } = await setUp(t)
    await assert.rejects(changeBalance(locks, postgresAccounts(pool), 1, async (balance, transaction) => {
        const ended = new Promise((resolve) => transaction.once("end", resolve))
        await transaction.query("INSERT INTO entry VALUES (10); SET LOCAL idle_in_transaction_session_timeout = 1")
        await ended
        return balance + 10
    }), /not queryable/)
    assert.deepEqual([ await add(1), await stored() ], [ 101, [ 101, [ 1 ] ] ])
})
