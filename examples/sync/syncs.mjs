// Runs one sync per tenant at a time. The table "syncs" says what is due, so no request is lost when a process ends.
import { setTimeout as sleep } from "node:timers/promises"

/**
 * @param {import("ipc-mutex").LockManager} locks
 * @param {{ query (sql: string, values?: unknown[]): Promise<{ rows: any[] }> }} pool
 * @param {(tenant: string, page: number, signal: AbortSignal) => Promise<number | null>} importPage
 *     must be idempotent, and resolves to the next page, or to null after the last
 */
export function startSyncs (locks, pool, importPage) {
    async function sync (/** @type {string} */ tenant, /** @type {import("ipc-mutex").Lock} */ lock) {
        while (!lock.stopping.aborted) {
            await pool.query("UPDATE syncs SET asked = false, page = 1 WHERE tenant = $1 AND asked AND page IS NULL", [ tenant ])
            const { rows: [ due ] } = await pool.query("SELECT page FROM syncs WHERE tenant = $1 AND page IS NOT NULL", [ tenant ])
            if (!due)
                return
            const next = await importPage(tenant, due.page, lock.stopping)
            lock.signal.throwIfAborted()
            // After cancel(), no row matches, so the pass stays cancelled.
            await pool.query("UPDATE syncs SET page = $3 WHERE tenant = $1 AND page = $2", [ tenant, due.page, next ])
        }
    }

    function report (/** @type {any} */ error) {
        const reason = error?.name === "AbortError" ? error.cause : error
        if (reason?.code !== "ERR_INTERRUPTED" && reason?.code !== "ERR_CLOSED")
            console.error(error)
    }

    function start (/** @type {string} */ tenant) {
        if (!locks.stopping.aborted)
            locks.withLock(`sync:${tenant}`, { ifAvailable: true, interruptible: true }, (lock) => sync(tenant, lock)).catch(report)
    }

    // Finds what a deploy, a crash or an error has left, and a request that came just as its tenant's sync ended.
    async function resumeUntilShutdown () {
        while (!locks.stopping.aborted) {
            await pool.query("SELECT tenant FROM syncs WHERE asked OR page IS NOT NULL")
                .then(({ rows }) => rows.forEach(({ tenant }) => start(tenant)), report)
            await sleep(5000, undefined, { signal: locks.stopping }).catch(report)
        }
    }
    resumeUntilShutdown()

    return {
        async request (/** @type {string} */ tenant) {
            await pool.query("INSERT INTO syncs VALUES ($1, true) ON CONFLICT (tenant) DO UPDATE SET asked = true", [ tenant ])
            start(tenant)
        },
        async cancel (/** @type {string} */ tenant) {
            await pool.query("UPDATE syncs SET page = NULL, asked = false WHERE tenant = $1", [ tenant ])
            await locks.interrupt(`sync:${tenant}`)
        }
    }
}
