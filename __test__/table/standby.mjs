// A PostgreSQL primary whose synchronous standby is behind a proxy.
import { appendFile } from "node:fs/promises"
import { join } from "node:path"
import { startProxy } from "../support/proxy.mjs"
import { waitFor } from "../support/waiting.mjs"

/**
 * Makes `standby` follow `primary` through a new proxy, which the caller closes. Both servers have the option `replicated`.
 * `start` starts that proxy for a server.
 */
export async function followThroughProxy (primary, standby, start = startProxy) {
    await standby.follow(primary)
    const proxy = await start(primary), [ [ user ] ] = await primary.admin.query("SELECT current_user")
    await appendFile(join(primary.data, "pg_hba.conf"), `host replication ${user} 127.0.0.1/32 trust\n`)
    await primary.admin.query("SELECT pg_reload_conf()")
    await standby.configure("wal_retrieve_retry_interval", "100ms")
    await standby.configure("primary_conninfo", `host=127.0.0.1 port=${proxy.port} user=${user}`)
    const synchronous = "SELECT 1 FROM pg_stat_replication WHERE sync_state = 'sync' AND client_addr IS NOT NULL"
    await waitFor(async () => (await primary.admin.query(synchronous)).length > 0, { timeout: 60_000, what: "the standby behind its proxy" })
    return proxy
}
