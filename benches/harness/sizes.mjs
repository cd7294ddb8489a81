// Rows that are measured at three sizes, to show a cost that grows with the number of calls.
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { targetOf } from "./servers.mjs"

const COUNTS = [ 1, 100, 10_000 ]

/** A `reach` for `lpm:`. */
export function inNewFolder (_, opened) {
    const folder = mkdtempSync(join(tmpdir(), "ipc-mutex-bench-"))
    opened.push({ close: () => rmSync(folder, { recursive: true }) })
    return { url: `lpm:?dir=${encodeURIComponent(folder)}` }
}

/** Each `reach` gives the URL of a manager, in a group that starts with `onDemand`. */
export const STORES = {
    spm: { title: "spm:", reach: () => ({ url: "spm:" }) },
    lpm: { title: "lpm:", reach: inNewFolder },
    mpm: { title: "mpm: in the primary", reach: () => ({ url: "mpm:" }) },
    redis: { title: "Redis", reach: async (serverOf) => targetOf(await serverOf("redis")) }
}

/** A scenario for each row and each count. Its name is the row's key and the count, as in `lock100`. */
export const forEachCount = (rows, scenarioOf) =>
    Object.entries(rows).flatMap(([ key, row ]) => COUNTS.map((count) => ({ name: `${key}${count}`, ...scenarioOf(row, count) })))
