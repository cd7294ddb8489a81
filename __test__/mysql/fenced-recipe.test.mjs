// examples/recipes/fenced.mjs on MySQL.
import { EventEmitter } from "node:events"
import { after } from "node:test"
import { mysqlAccounts } from "../../examples/recipes/accounts.mjs"
import { testFencedRecipe } from "../examples/fenced.mjs"
import { mysql } from "../support/servers.mjs"

const server = await mysql(after)

/** A session of the tests' own client, with the interface of mysql2/promise. */
function getConnection () {
    const session = server.session({ foundRows: true })
    return Object.assign(new EventEmitter(), {
        async query (sql, values = []) {
            const left = [ ...values ], rows = await session.query(sql.replaceAll("?", () => left.shift()))
            if (sql.startsWith("SELECT"))
                return [ rows.map(([ balance ]) => ({ balance: Number(balance) })) ]
            return [ { affectedRows: Number((await session.query("SELECT ROW_COUNT()"))[0][0]) } ]
        },
        release: () => session.disconnect()
    })
}

const poolOf = () => ({
    getConnection,
    query (sql, values) {
        const connection = getConnection()
        return connection.query(sql, values).finally(connection.release)
    }
})

testFencedRecipe({
    poolOf,
    query: (sql) => server.admin.query(sql),
    accountsOf: mysqlAccounts,
    blocked: "SELECT 1 FROM information_schema.processlist WHERE info LIKE 'UPDATE account SET fence%'"
})
