// Builds the debug addon for musl, the C library of Alpine, and tests it with a Node.js for musl. The servers are this system's.
//   node scripts/test-musl.mjs              the short suite of each store, schedules and `exec`
//   node scripts/test-musl.mjs <file>...    these test files, by their paths from the top folder
// The build stays in target/musl, or in CARGO_TARGET_DIR, for the next run. musl-tools.mjs fetches the tools.
import "./not-a-test.mjs"
import { execFileSync } from "node:child_process"
import { delimiter, join } from "node:path"
import { alone } from "../__test__/support/apt.mjs"
import { ensureServers } from "../__test__/support/install.mjs"
import { serversOf } from "../__test__/support/needs.mjs"
import { cargoEnvironment, root } from "./cargo.mjs"
import { TARGET, fetchNode, fetchRust, fetchZig, missingPrerequisites } from "./musl-tools.mjs"
import { runFiles } from "./run-files.mjs"

const FILES = Object.entries({
    conformance: [ "kubernetes", "etcd", "consul", "mongodb", "mysql", "pgsql", "pgsql+table", "redis", "lpm", "mpm", "spm" ],
    schedules: [ "calls", "first-run", "intervals" ],
    cli: [ "exec", "portable", "inherited", "scripts" ],
    servers: [ "host-case" ]
}).flatMap(([ folder, names ]) => names.map((name) => `__test__/${folder}/${name}.test.mjs`))

const pathWith = (...folders) => [ ...folders, process.env.PATH ].join(delimiter)

function build (zig, rust) {
    // protoc is for this system, so the variables for musl must not reach its build.
    const { PROTOC, PROTOC_INCLUDE } = cargoEnvironment()
    const env = { CARGO_TARGET_DIR: join(root, "target/musl"), ...process.env, ...rust.variables, PROTOC, PROTOC_INCLUDE, PATH: pathWith(...rust.folders, zig) }
    execFileSync(process.execPath, [ "scripts/build.mjs", "--dev", "--zig", "--locked", "--target", TARGET ], { cwd: root, env, stdio: "inherit" })
}

async function main (files) {
    const missing = missingPrerequisites()
    if (missing.length > 0)
        throw new Error([ "it needs", ...missing ].join("\n    "))
    await ensureServers([ ...new Set(files.flatMap(serversOf)) ])
    const zig = await alone(fetchZig), rust = await alone(fetchRust), node = await alone(() => fetchNode(zig))
    build(zig, rust)
    const variables = {
        PATH: pathWith(node), IPC_MUTEX_NATIVE: undefined, IPC_MUTEX_TEST_PART: "short", IPC_MUTEX_TEST_SEED: process.env.IPC_MUTEX_TEST_SEED ?? "1",
        PGPASSFILE: join(root, "no-password-file"), TZ: "UTC"
    }
    const { passed, failed, failures } = await runFiles(files, () => ({ variables, node: join(node, "node") }))
    for (const { name } of failures)
        console.log(`failed: ${name}`)
    console.log(`${passed} passed, ${failed} failed`)
    return failed === 0 && passed > 0
}

try {
    process.exitCode = await main(process.argv.length > 2 ? process.argv.slice(2) : FILES) ? 0 : 1
}
catch (error) {
    console.error(`test:musl: ${error.message}`)
    process.exitCode = 1
}
