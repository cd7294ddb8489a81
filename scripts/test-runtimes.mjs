// Runs the conformance suite under Bun and Deno, on Linux with glibc:
//   node scripts/test-runtimes.mjs [bun | deno ...] [--only <model or server> ...]      default: both, with every model and server
// The exit code is 1 if a test fails or a runtime is not installed.
import "./not-a-test.mjs"
import { spawnSync } from "node:child_process"
import { parseArgs } from "node:util"
import { stores } from "../__test__/support/servers.mjs"
import { root } from "./cargo.mjs"

const MODELS = [ "spm", "mpm", "lpm", ...Object.keys(stores) ]
const OPTIONS = { bun: [ "--timeout", "600000" ], deno: [ "--allow-all", "--no-check", "--no-lock" ] }

const { positionals, values } = parseArgs({ allowPositionals: true, options: { only: { type: "string", multiple: true, default: MODELS } } })

for (const runtime of positionals.length > 0 ? positionals : Object.keys(OPTIONS))
    for (const model of values.only) {
        const args = [ "test", ...OPTIONS[runtime], `./__test__/conformance/${model}.test.mjs` ]
        const { status, error } = spawnSync(runtime, args, { cwd: root, stdio: "inherit" })
        console.log(`=== ${runtime}, ${model}: ${status === 0 ? "passed" : error?.message ?? "FAILED"} ===\n`)
        process.exitCode ||= status === 0 ? 0 : 1
    }
