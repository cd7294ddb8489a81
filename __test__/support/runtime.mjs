// What differs when Bun or Deno runs the tests, and where such optional programs are.
import { existsSync } from "node:fs"
import { createRequire } from "node:module"
import { delimiter, join } from "node:path"

/** What runs this program. @type {"node" | "bun" | "deno"} */
export const runtime = [ "bun", "deno" ].find((name) => name in process.versions) ?? "node"

/** The path of a program on the PATH, or undefined. */
export const installed = (name) => process.env.PATH.split(delimiter).map((folder) => join(folder, name)).find((path) => existsSync(path))

/** In Bun and Deno, `process.hrtime` starts at 0 in each process, so this asks glibc. */
function systemClock () {
    const CLOCK_MONOTONIC = 1
    const { symbols } = runtime === "deno"
        ? globalThis.Deno.dlopen("libc.so.6", { clock_gettime: { parameters: [ "i32", "buffer" ], result: "i32" } })
        : createRequire(import.meta.url)("bun:ffi").dlopen("libc.so.6", { clock_gettime: { args: [ "i32", "ptr" ], returns: "i32" } })
    const time = new BigInt64Array(2)
    return () => {
        symbols.clock_gettime(CLOCK_MONOTONIC, time)
        return time[0] * 1_000_000_000n + time[1]
    }
}

/** Nanoseconds on a clock that all processes of the machine share (CLOCK_MONOTONIC), as a bigint. */
export const now = runtime === "node" ? () => process.hrtime.bigint() : systemClock()
