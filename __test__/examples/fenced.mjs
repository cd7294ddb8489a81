// Runs examples/recipes/fenced.mjs with a holder that pauses at each of its statements, and loses its lock meanwhile.
import assert from "node:assert/strict"
import { test } from "node:test"
import { StaleToken, changeBalance } from "../../examples/recipes/fenced.mjs"
import { LockManager, MutexError } from "../../index.mjs"
import { waitFor } from "../support/children.mjs"
import { atEnd } from "../support/ending.mjs"
import { TABLE } from "./fences.mjs"

/** Each pause comes before or after a statement. The earlier holder adds 10, and the later one adds 1; `balances` are what they resolve to. */
const PAUSES = {
    "before it stores its token": { before: /SET fence/, calls: 1, balances: [ 111, 101 ] },
    "before the transaction": { before: /BEGIN/, calls: 2, balances: [ 111, 101 ] },
    "inside the transaction": { before: /SET balance/, calls: 2, balances: [ 111, 101 ] },
    "before the commit": { before: /COMMIT/, calls: 1, balances: [ 110, 111 ], blocksRow: true },
    "after the transaction": { after: /COMMIT/, calls: 1, balances: [ 110, 111 ] }
}

/** A pool or connection like `target`, whose queries go through `around(sql, send)`. */
function intercepted (target, around) {
    return new Proxy(target, {
        get (_, key) {
            if (key === "query")
                return (sql, values) => around(sql, () => target.query(sql, values))
            if (key === "connect" || key === "getConnection")
                return async () => intercepted(await target[key](), around)
            return typeof target[key] === "function" ? target[key].bind(target) : target[key]
        }
    })
}

/**
 * @param {object} database
 * @param {(t: object) => object} database.poolOf makes a pool that ends with the test
 * @param {(pool: object) => object} database.accountsOf
 * @param {(sql: string) => Promise<string[][]>} database.query
 * @param {string} database.blocked a query that has a row while the statement that stores a token is running
 */
export function testFencedRecipe ({ poolOf, accountsOf, query, blocked }) {
    async function setUp (t) {
        for (const sql of [ "DROP TABLE IF EXISTS account, entry", TABLE, "CREATE TABLE entry (amount INT)", "INSERT INTO account VALUES (1, 100, 0)" ])
            await query(sql)
        const locks = new LockManager("spm:"), pool = poolOf(t), calls = []
        atEnd(t, () => locks.close())
        // The recipe's timeout is left out, so that no machine is too slow.
        const patient = { withLock: (name, _options, fn) => locks.withLock(name, fn) }
        const add = (amount, { around = (_sql, send) => send(), id = 1, manager = patient } = {}) =>
            changeBalance(manager, accountsOf(intercepted(pool, around)), id, async (balance, transaction) => {
                calls.push(amount)
                await transaction.query(`INSERT INTO entry VALUES (${amount})`)
                return balance + amount
            })
        const column = async (sql) => (await query(sql)).flat().map(Number)
        const stored = async () => [ ...await column("SELECT balance FROM account"), await column("SELECT amount FROM entry ORDER BY amount") ]
        return { locks, pool, calls, add, stored, takeLockAway: () => locks.withLock("account:1", { steal: true }, () => {}) }
    }

    for (const [ place, pause ] of Object.entries(PAUSES))
        test(`each increment counts once if a holder pauses ${place}`, async (t) => {
            const { calls, add, stored, takeLockAway } = await setUp(t)
            let later
            async function overtake () {
                await takeLockAway()
                later = add(1)
                await (pause.blocksRow ? waitFor(async () => (await query(blocked)).length > 0, { timeout: 120_000, what: "the later holder" }) : later)
            }
            async function around (sql, send) {
                if (!later && pause.before?.test(sql))
                    await overtake()
                const result = await send()
                if (!later && pause.after?.test(sql))
                    await overtake()
                return result
            }
            assert.deepEqual([ await add(10, { around }), await later ], pause.balances)
            assert.deepEqual(await stored(), [ 111, [ 1, 10 ] ])
            assert.equal(calls.filter((amount) => amount === 10).length, pause.calls)
        })

    test("a change that leaves the balance as it is counts once", async (t) => {
        const { add, stored } = await setUp(t)
        assert.deepEqual([ await add(0), await stored() ], [ 100, [ 100, [ 0 ] ] ])
    })

    test("a commit whose answer is lost rejects, and is not repeated", async (t) => {
        const { add, stored } = await setUp(t)
        const around = (sql, send) => send().then((result) => sql === "COMMIT" ? Promise.reject(new Error("no answer")) : result)
        await assert.rejects(add(10, { around }), /no answer/)
        assert.deepEqual(await stored(), [ 110, [ 10 ] ])
    })

    test("the result of a nested call that lost its lock does not count as a commit", async (t) => {
        const { locks, pool, stored } = await setUp(t)
        const change = () => locks.withLock("rate", () => locks.withLock("rate", { steal: true }, () => 5))
        await assert.rejects(changeBalance(locks, accountsOf(pool), 1, change), MutexError)
        assert.deepEqual(await stored(), [ 100, [] ])
    })

    test("a missing row, or a token that is too small by one, rejects after three attempts", async (t) => {
        const { add, stored } = await setUp(t), token = 2n ** 62n // a double cannot tell it from the next one
        await query(`UPDATE account SET fence = ${token + 1n}`)
        for (const id of [ 1, 2 ]) {
            const withLock = t.mock.fn((_name, _options, fn) => fn({ token }))
            await assert.rejects(add(10, { id, manager: { withLock } }), StaleToken)
            assert.equal(withLock.mock.callCount(), 3)
        }
        assert.deepEqual(await stored(), [ 100, [] ])
    })

    return setUp
}
