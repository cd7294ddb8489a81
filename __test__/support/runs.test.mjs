// No test is left out in silence: each test file and each target of cargo belongs to a run.
import assert from "node:assert/strict"
import { execFileSync } from "node:child_process"
import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join, relative } from "node:path"
import { test } from "node:test"
import { root } from "../../scripts/cargo.mjs"
import { PREVIOUS, runsOf } from "../../scripts/previous-release.mjs"
import { runFiles } from "../../scripts/run-files.mjs"
import { phasesWith } from "../../scripts/steps.mjs"
import { modulesOf } from "./needs.mjs"
import { partsOf } from "./selection.mjs"
import { onLinux } from "./systems.mjs"

const RUNS = { standard: "--main", extended: "--extended", release: "--release" }
/** These need a build of another release. `npm run test:upgrade` runs the first, and the second makes a release's recordings. */
const BY_HAND = [ "__test__/upgrade/fleets.mjs", "__test__/upgrade/recordings/record.mjs" ]

const read = (path) => readFileSync(join(root, path), "utf8")
const find = (pattern) => globSync(pattern, { cwd: root, exclude: [ "**/node_modules" ] })
const listed = (run) => execFileSync(process.execPath, [ "scripts/test.mjs", "--list", run ], { cwd: root, encoding: "utf8" }).trim().split("\n")

test("each file with JavaScript tests belongs to a run, or to a file of one", onLinux, () => {
    const files = Object.values(RUNS).flatMap(listed).filter((name) => name.startsWith("__test__/"))
    const reached = new Set([ ...new Set(files), ...BY_HAND ].flatMap(modulesOf))
    const withTests = find("{__test__,benches,bin,examples,lib,scripts}/**/*.{js,cjs,mjs}")
        .filter((path) => /\.test\.\w+$/.test(path) || /^(import|const) .*"node:test"/m.test(read(path)))
    assert.ok(withTests.length > 500)
    assert.deepEqual(withTests.filter((path) => !reached.has(path)), [])
})

test("each step belongs to a run", () => {
    assert.deepEqual(phasesWith(() => []).flat(2).filter(({ runs }) => !runs.some((run) => run in RUNS)), [])
})

test("the steps for Rust run each target that has tests, and each test of it", onLinux, (t) => {
    const folder = mkdtempSync(join(tmpdir(), "ipc-mutex-runs-")), log = join(folder, "calls")
    t.after(() => rmSync(folder, { recursive: true }))
    writeFileSync(join(folder, "cargo"), `#!/bin/sh\necho "$*" >> '${log}'\n`, { mode: 0o755 })
    const program = `import { phasesWith } from "./scripts/steps.mjs"
        for (const { name, run } of phasesWith().flat(2))
            if (name.startsWith("rust: "))
                await run()`
    execFileSync(process.execPath, [ "--input-type=module", "--eval", program ], { cwd: root, env: { PATH: folder, PROTOC: "unused" } })
    // Without an option that selects targets, cargo runs each one whose `test` is true. The two filters complement each other.
    assert.deepEqual(readFileSync(log, "utf8").split("\n").filter((call) => call.startsWith("test ")), [
        "test --workspace --exclude ipc-mutex-loom --no-fail-fast -- --skip with_servers",
        "test --workspace --exclude ipc-mutex-loom --no-fail-fast -- with_servers",
        "test --package ipc-mutex-loom"
    ])
})

test("cargo runs each target that has tests by default", onLinux, () => {
    const { packages } = JSON.parse(execFileSync("cargo", [ "metadata", "--no-deps", "--format-version", "1" ], { cwd: root, encoding: "utf8" }))
    const targets = packages.flatMap((each) => each.targets).filter(({ kind }) => !kind.includes("custom-build"))
    const isRun = (target) => target.test && target["required-features"] === undefined
    assert.deepEqual(targets.filter((target) => target.kind.includes("test") && !isRun(target)).map(({ src_path: path }) => path), [])
    const folders = targets.filter(isRun).map(({ src_path: path }) => `${relative(root, dirname(path))}/`)
    // The tests of an exported macro belong to the crates that call it.
    const hasTests = (source) => /^\s*#\[(tokio::)?test\b/m.test(source.split("#[macro_export]")[0])
    const withTests = find("{crates,scripts,src,tests}/**/*.rs").filter((path) => hasTests(read(path)))
    assert.ok(withTests.length > 100)
    assert.deepEqual(withTests.filter((path) => !folders.some((each) => path.startsWith(each))), [])
})

test("two runs that share a file by its titles run each of its tests once", async (t) => {
    const folder = mkdtempSync(join(tmpdir(), "ipc-mutex-runs-")), path = join(folder, "shared.test.mjs")
    t.after(() => rmSync(folder, { recursive: true }))
    writeFileSync(path, `import { describe, test } from "node:test"
        describe("a suite", () => {
            test("a scenario with a control: in its title", () => {})
            test("control: in a suite", () => {})
        })
        test("control: with subtests", async (t) => { await t.test("first", () => {}); await t.test("second", () => {}) })`)
    t.mock.method(console, "log", () => {})
    const { extended, release } = partsOf("__test__/failover/mysql.test.mjs")
    const counts = await Promise.all([ extended, release ].map((options) => runFiles([ path ], () => options)))
    assert.deepEqual(counts.map(({ passed, failed, skipped }) => [ passed, failed, skipped ]), [ [ 1, 0, 0 ], [ 4, 0, 0 ] ])
})

test("CI adds the release's run to a version that is newer than the previous release", () => {
    assert.deepEqual(runsOf(PREVIOUS.version), [ "test", "test:extended" ])
    for (const version of [ "99.0.0", "99.0.0-beta.1" ])
        assert.deepEqual(runsOf(version), [ "test", "test:extended", "test:release" ])
    assert.ok(runsOf("99.0.0").every((script) => script in JSON.parse(read("package.json")).scripts))
})
