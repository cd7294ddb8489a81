// The statements of fenced.mjs, for this table:
//
//     CREATE TABLE account (id INT PRIMARY KEY, balance INT, fence BIGINT NOT NULL DEFAULT 0)

/**
 * @template Transaction, Balance
 * @typedef {object} Accounts
 * @property {(id: number | string, token: bigint) => Promise<{ balance: Balance } | undefined>} claim stores the token, commits, and reads the row
 * @property {<T>(work: (transaction: Transaction) => Promise<T>) => Promise<T>} transaction commits if `work` returns, and rolls back if it throws
 * @property {(transaction: Transaction, id: number | string, token: bigint, balance: Balance) => Promise<boolean>} write whether the row still had the token
 */

/**
 * @param {any} pool a `Pool` of pg
 * @returns {Accounts<any, any>}
 */
export const postgresAccounts = (pool) => ({
    async claim (id, token) {
        const { rows } = await pool.query("UPDATE account SET fence = $1 WHERE id = $2 AND fence <= $1 RETURNING balance", [ token, id ])
        return rows[0]
    },
    transaction: async (work) => transact(await pool.connect(), work),
    async write (transaction, id, token, balance) {
        const { rowCount } = await transaction.query("UPDATE account SET balance = $3 WHERE id = $2 AND fence = $1", [ token, id, balance ])
        return rowCount === 1
    }
})

/**
 * @param {any} pool a pool of mysql2/promise. Keep its default flag FOUND_ROWS, so that `affectedRows` also counts a row whose balance stays the same.
 * @returns {Accounts<any, any>}
 */
export const mysqlAccounts = (pool) => ({
    async claim (id, token) {
        await pool.query("UPDATE account SET fence = ? WHERE id = ? AND fence <= ?", [ token, id, token ])
        const [ rows ] = await pool.query("SELECT balance FROM account WHERE id = ? AND fence = ?", [ id, token ])
        return rows[0]
    },
    transaction: async (work) => transact(await pool.getConnection(), work),
    async write (transaction, id, token, balance) {
        const [ { affectedRows } ] = await transaction.query("UPDATE account SET balance = ? WHERE id = ? AND fence = ?", [ balance, id, token ])
        return affectedRows === 1
    }
})

/**
 * @template T
 * @param {any} connection returns to its pool afterwards
 * @param {(transaction: any) => Promise<T>} work
 */
async function transact (connection, work) {
    // If the server ends the session, the next query rejects. Without a listener, pg would also crash the process.
    const ignore = () => {}
    connection.on("error", ignore)
    try {
        await connection.query("BEGIN")
        const result = await work(connection)
        await connection.query("COMMIT")
        return result
    }
    catch (error) {
        await connection.query("ROLLBACK").catch(ignore)
        throw error
    }
    finally {
        connection.off("error", ignore)
        connection.release()
    }
}
