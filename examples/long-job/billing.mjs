/**
 * @param {import("ipc-mutex").LockManager} locks
 * @param {{ query (sql: string, values: unknown[]): Promise<{ rows: any[] }> }} pool
 * @param {(customer: number, period: Date) => Promise<unknown>} bill must be idempotent
 */
export function scheduleBilling (locks, pool, bill) {
    return locks.schedule("billing", { cron: "0 3 1 * *", timeZone: "UTC", retry: true }, async (run) => {
        const saved = await pool.query("SELECT customer FROM checkpoints WHERE period = $1", [ run.period ])
        let last = saved.rows[0]?.customer ?? 0
        for (;;) {
            const { rows } = await pool.query("SELECT id FROM customers WHERE id > $1 ORDER BY id LIMIT 100", [ last ])
            if (rows.length === 0)
                return
            for (const { id } of rows) {
                run.stopping.throwIfAborted() // a shutdown, or a lost lock
                await bill(id, run.period)
                await pool.query("INSERT INTO checkpoints VALUES ($1, $2) ON CONFLICT (period) DO UPDATE SET customer = $2", [ run.period, id ])
                last = id
            }
        }
    })
}
