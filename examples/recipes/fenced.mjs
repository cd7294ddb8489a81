// A change that a paused holder can neither lose nor double. accounts.mjs has its statements for PostgreSQL and MySQL.
import { MutexError } from "ipc-mutex"

const MAX_ATTEMPTS = 3

export class StaleToken extends Error {}

/**
 * Resolves to the account's new balance.
 * @template Transaction, Balance
 * @param {import("ipc-mutex").LockManager} locks
 * @param {import("./accounts.mjs").Accounts<Transaction, Balance>} accounts
 * @param {number | string} id
 * @param {(balance: Balance, transaction: Transaction) => Balance | Promise<Balance>} change can run again, so it writes only through `transaction`
 * @returns {Promise<Balance>}
 */
export async function changeBalance (locks, accounts, id, change) {
    for (let attempt = 1; ; attempt++)
        try {
            return await locks.withLock(`account:${id}`, { timeout: 20_000 }, async ({ token }) => {
                const row = await accounts.claim(id, token) // before the transaction
                if (!row)
                    throw new StaleToken(`account ${id} is missing, or has a newer token`)
                return accounts.transaction(async (transaction) => {
                    const balance = await change(row.balance, transaction)
                    if (!await accounts.write(transaction, id, token, balance))
                        throw new StaleToken(`account ${id} has a newer token`) // rolls back
                    return balance
                })
            })
        }
        catch (error) {
            if (error instanceof MutexError && error.finished) // committed, even if the lock was lost
                return /** @type {Balance} */ (error.finished.value)
            if (!(error instanceof StaleToken) || attempt === MAX_ATTEMPTS)
                throw error
        }
}
