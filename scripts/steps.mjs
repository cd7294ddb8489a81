// The steps of test.mjs, and the runs that have each.
import { join } from "node:path"
import { cargoEnvironment, root } from "./cargo.mjs"
import { runCommand } from "./run-command.mjs"
import { whyNotWith } from "./toolchain.mjs"

const node = process.execPath
const tool = (path) => [ node, join(root, "node_modules", path) ]

const WORKSPACE = [ "--workspace", "--exclude", "ipc-mutex-loom" ], LOOM = [ "--package", "ipc-mutex-loom" ]
/** The path of each Rust test that starts a server contains this. */
const WITH_SERVERS = "with_servers"
/** The Rust tests compile on Linux only. */
const LINTED_TARGETS = process.platform === "linux" ? [ "--lib", "--bins", "--tests" ] : []

/** Keeps an addon that is newer than its sources, such as a release build, or one that CI has downloaded after its checkout. */
export const buildAddon = () => runCommand([ node, "scripts/build.mjs", "--dev", "--if-needed" ], { isLive: true })

/** A compiler or a linter. It takes the processors that the tests leave idle. */
const check = (...command) => runCommand(command, { yields: true })

/** Clippy compiles the crates of this repository, and so lints them on the way: `cargo clippy` would go through all dependencies once more. */
function cargo (args, options) {
    const lints = whyNotWith("clippy") === undefined
    const env = { ...cargoEnvironment(), ...lints && { RUSTC_WORKSPACE_WRAPPER: "clippy-driver" }, CARGO_TERM_COLOR: "never" }
    return runCommand([ "cargo", ...args ], { env, failsOnWarning: lints, ...options })
}

/** The runs that have a step. */
const ALWAYS = [ "quick", "standard", "extended", "release" ], QUICK = [ "quick", "standard" ], LINT = [ "quick", "extended" ]
const STANDARD = [ "standard" ], EXTENDED = [ "extended" ], RELEASE = [ "release" ]

/**
 * Phases one after another; the lanes of a phase run side by side, the steps of a lane in order. The JavaScript tests wait only for
 * the addon and the servers.
 * A step runs its `files`, or else calls `run`. `component` is the part of the Rust toolchain that it needs.
 * @param {() => string[]} files the test files of this run
 */
export const phasesWith = (files) => [
    [
        [ { name: "addon", runs: ALWAYS, run: buildAddon } ]
    ],
    [
        [
            { name: "javascript: tests", runs: [ ...ALWAYS, "packets" ], files }
        ],
        [
            { name: "addon: generated declarations", runs: STANDARD, run: () => check(node, "scripts/declarations.mjs", "--check") },
            { name: "rust: build and lint", runs: EXTENDED, component: "clippy",
                run: () => cargo([ "build", ...WORKSPACE, ...LINTED_TARGETS ], { yields: true }) },
            { name: "rust: tests without servers", runs: EXTENDED, run: () => cargo([ "test", ...WORKSPACE, "--no-fail-fast", "--", "--skip", WITH_SERVERS ]) },
            { name: "rust: tests with servers", runs: EXTENDED, run: () => cargo([ "test", ...WORKSPACE, "--no-fail-fast", "--", WITH_SERVERS ]) },
            { name: "rust: every interleaving (loom)", runs: RELEASE, run: () => cargo([ "test", ...LOOM ], { yields: true }) }
        ],
        [
            { name: "versions and platform packages", runs: QUICK, run: () => check(node, "scripts/platforms.mjs", "--check") },
            { name: "rust: format", runs: QUICK, component: "rustfmt", run: () => check("cargo", "fmt", "--all", "--check") },
            { name: "javascript: lint", runs: LINT, run: () => check(...tool("eslint/bin/eslint.js"), "--max-warnings", "0", ".") },
            { name: "typescript: typings", runs: QUICK, run: () => check(...tool("typescript/bin/tsc"), "--project", "__test__/types/tsconfig.json") },
            { name: "typescript: typings, inexact optional properties", runs: EXTENDED,
                run: () => check(...tool("typescript/bin/tsc"), "--project", "__test__/types/tsconfig.inexact.json") },
            // TypeScript 7 does not take a class in `module.exports = { … }` for a type.
            { name: "typescript: checked JavaScript", runs: LINT, run: () => check(...tool("@typescript/typescript6/bin/tsc6"), "--project", "jsconfig.json") }
        ]
    ]
]
