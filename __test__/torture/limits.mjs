// Whether the memory and the descriptors of a process level off, however many names, waiters, threads and grants it sees.
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { startChild } from "../support/children.mjs"
import { startMongodb, startPostgres, startRedisCluster, startRedisSentinel, stores } from "../support/servers.mjs"

/** How often each work is done. What a process needs at first is no leak. */
const TIMES = 6
/** By how much the memory may grow in the second half (bytes): the allocator keeps pages as it likes. */
const NOISE = 16_000_000

// What the process needs does not depend on whether a pooler is really there.
const pgbouncer = () => startPostgres({ parameters: { pooler: "transaction" } })
const servers = {
    ...Object.fromEntries(Object.entries(stores).map(([ name, { start } ]) => [ name, start ])),
    sentinel: startRedisSentinel, cluster: startRedisCluster, pgbouncer, table: stores["pgsql+table"].start, mongodb: startMongodb
}
const local = { names: 100_000, waiters: 10_000, threads: 200, grants: 100_000 }
const remote = { names: 1000, waiters: 1000, threads: 40, grants: 1000 }

/**
 * @param {string} target one of the torture's
 * @param {(line: string) => void} say
 * @returns {Promise<string[]>} what did not level off
 */
export async function limits (target, say) {
    const server = await servers[target]?.()
    const folder = mkdtempSync(join(tmpdir(), "imt-limits-"))
    const url = server?.url("limits") ?? (target === "lpm" ? `lpm:limits?dir=${encodeURIComponent(folder)}` : `${target}:limits`)
    const found = []
    try {
        for (const [ work, size ] of Object.entries(server === undefined ? local : remote)) {
            const needs = await measured(work, url, size)
            const memory = needs.map((each) => Math.round(each.memory / 1e6)), descriptors = needs.map((each) => each.descriptors)
            const line = `${target}, ${TIMES} x ${size} ${work}: ${memory.join(", ")} MB; ${descriptors.join(", ")} descriptors`
            say(line)
            const half = TIMES / 2
            if (needs.at(-1).memory - needs[half].memory > NOISE || Math.min(...descriptors.slice(half)) > Math.max(...descriptors.slice(0, half)))
                found.push(line)
        }
    }
    finally {
        await server?.close()
        rmSync(folder, { recursive: true })
    }
    return found
}

async function measured (work, url, size) {
    const child = await startChild(undefined, new URL("./crowds.mjs", import.meta.url), [ work, url, TIMES, size ], { execArgv: [ "--expose-gc" ] })
    try {
        const needs = []
        while (needs.length < TIMES)
            needs.push(await child.message("needs", { timeout: 600_000 }))
        await child.success()
        return needs
    }
    finally {
        await child.end()
    }
}
