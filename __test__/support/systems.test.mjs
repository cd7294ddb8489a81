import test from "node:test"
import assert from "node:assert/strict"
import { spawnSync } from "node:child_process"
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { getPriority, tmpdir } from "node:os"
import { join } from "node:path"
import platforms from "../../lib/addon/platform.js"
import { root } from "../../scripts/cargo.mjs"
import { binaryName } from "../../scripts/platforms.mjs"
import { runCommand } from "../../scripts/run-command.mjs"
import { runFiles } from "../../scripts/run-files.mjs"
import count from "../../scripts/test-counter.mjs"
import { ensureServers } from "./install.mjs"
import { serversOf } from "./needs.mjs"
import { isStandard, partsOf } from "./selection.mjs"
import { RESTRICTED, onLinux, onUnix, whyNot } from "./systems.mjs"

const ADDON = join(root, binaryName(platforms.platformId()))
const runner = (...args) => spawnSync(process.execPath, [ "scripts/test.mjs", ...args ], { cwd: root, encoding: "utf8" })

test("Linux leaves nothing out, and each restriction applies to something", () => {
    const names = runner("--list").stdout.trim().split("\n")
    assert.deepEqual(names.map((name) => whyNot(name, { platform: "linux" })).filter(Boolean), [])
    assert.deepEqual(RESTRICTED.filter(([ pattern ]) => !names.some((name) => pattern.test(name))), [])
})

test("the extended run has its files, and npm test none of MySQL or Kubernetes", () => {
    const files = (...args) => runner("--list", ...args).stdout.split("\n").filter((name) => name.startsWith("__test__/"))
    assert.deepEqual(files("--extended"), files().filter((path) => "extended" in partsOf(path)))
    assert.deepEqual(files().filter((path) => isStandard(path) && /mysql|kubernetes/.test(path)), [])
})

test("--list --main names the files of npm test, with those of ipc-mutex/shutdown and ipc-mutex/prometheus", () => {
    const files = (...args) => runner("--list", ...args).stdout.split("\n").filter((name) => name.startsWith("__test__/"))
    const main = files("--main")
    assert.deepEqual(main, files().filter(isStandard))
    for (const entry of [ "shutdown", "prometheus" ])
        assert.ok(main.includes(`__test__/adapters/${entry}.test.mjs`), entry)
})

test("a file and its children do not get FORCE_COLOR", async (t) => {
    const folder = mkdtempSync(join(tmpdir(), "ipc-mutex-runner-"))
    t.after(() => rmSync(folder, { recursive: true, force: true }))
    const path = join(folder, "colors.mjs")
    writeFileSync(path, `import assert from "node:assert/strict"
        import { execFileSync } from "node:child_process"
        import { test } from "node:test"
        test("plain", () => assert.equal(String(execFileSync(process.execPath, [ "--eval", "console.log(1)" ])), "1\\n"))`)
    t.mock.method(console, "log", () => {})
    const { passed, failures } = await runFiles([ path ], () => ({ variables: { FORCE_COLOR: "1" } }))
    assert.deepEqual([ passed, failures ], [ 1, [] ])
})

test("a server that the run excludes is refused, also if it is installed", async (t) => {
    const { env } = process
    t.after(() => { process.env = env })
    process.env = { ...env, IPC_MUTEX_TEST_EXCLUDE: "mariadb,mysql" }
    await assert.rejects(ensureServers([ "mariadb" ]), /mariadb is for the extended tests only/)
})

test("files that run alone come after all others, one at a time, and are counted", async (t) => {
    const folder = mkdtempSync(join(tmpdir(), "ipc-mutex-runner-")), log = join(folder, "log")
    t.after(() => rmSync(folder, { recursive: true }))
    const paths = [ "alone1", "other1", "alone2", "other2" ].map((name) => {
        const path = join(folder, `${name}.test.mjs`)
        writeFileSync(path, `${name.startsWith("alone") ? "// runs alone" : ""}
            import { appendFileSync } from "node:fs"
            import test from "node:test"
            appendFileSync(process.env.LOG, "${name} begins\\n")
            process.on("exit", () => appendFileSync(process.env.LOG, "${name} ends\\n"))
            test("passes", () => {})`)
        return path
    })
    t.mock.method(console, "log", () => {})
    const { passed } = await runFiles(paths, () => ({ variables: { LOG: log } }))
    assert.equal(passed, 4)
    assert.deepEqual(readFileSync(log, "utf8").trim().split("\n").slice(4), [ "alone1 begins", "alone1 ends", "alone2 begins", "alone2 ends" ])
})

test("the dearest files begin first, and each file's CPU time includes its children's", onLinux, async (t) => {
    const folder = mkdtempSync(join(tmpdir(), "ipc-mutex-runner-")), begun = []
    t.after(() => rmSync(folder, { recursive: true }))
    const [ cheap, dear, unknown ] = [ "cheap", "dear", "unknown" ].map((name) => {
        const path = join(folder, `${name}.test.mjs`)
        writeFileSync(path, `import { execFileSync } from "node:child_process"
            import test from "node:test"
            const spin = "while (process.cpuUsage().user < ${name === "cheap" ? 600_000 : 0});"
            test("passes", () => void execFileSync(process.execPath, [ "--eval", spin ]))`)
        return path
    })
    t.mock.method(console, "log", () => {})
    const known = { [cheap]: { cpu: 1, ms: 9 }, [dear]: { cpu: 2, ms: 2 } }
    const { costs } = await runFiles([ cheap, dear, unknown ], (path) => begun.push(path) && {}, known)
    assert.deepEqual(begun, [ unknown, dear, cheap ])
    assert.ok(costs[cheap].cpu >= 590, `${costs[cheap].cpu} ms`)
})

test("a command that yields has a session of its own, and a low priority", onLinux, async () => {
    const program = `const [ , , , session ] = fs.readFileSync("/proc/self/stat", "latin1").split(") ")[1].split(" ")
        process.exitCode = Number(session) === process.pid && os.getPriority() >= ${Math.min(getPriority() + 10, 19)} ? 0 : 1`
    const results = await Promise.all([ true, false ].map((yields) => runCommand([ process.execPath, "--eval", program ], { yields, isLive: true })))
    assert.deepEqual(results.map(({ passed }) => passed), [ 1, 0 ])
})

test("a test that hangs is ended at its time limit", async (t) => {
    const folder = mkdtempSync(join(tmpdir(), "ipc-mutex-runner-"))
    t.after(() => rmSync(folder, { recursive: true, force: true }))
    const path = join(folder, "hangs.mjs")
    writeFileSync(path, `// time limit of a test: 1 s
        import { test } from "node:test"
        test("hangs", () => new Promise(() => setInterval(() => {}, 1000)))`)
    t.mock.method(console, "log", () => {})
    const { failed, failures } = await runFiles([ path ])
    assert.equal(failed, 1)
    assert.match(failures[0].reason, /a test was still running after 1 s/)
})

test("the counter names the tests that have begun and not ended", async () => {
    const events = [ [ "test:dequeue", "suite" ], [ "test:dequeue", "first" ], [ "test:pass", "first" ], [ "test:dequeue", "second" ] ]
    let last
    for await (const line of count(events.map(([ type, name ]) => ({ type, data: { name } }))))
        last = line
    assert.deepEqual(JSON.parse(last).running, [ "suite", "second" ])
})

test("macOS runs what needs servers or sh, and Windows does not", () => {
    const where = (file) => [ "darwin", "win32" ].filter((platform) => !whyNot(`__test__/${file}.test.mjs`, { platform }))
    for (const file of [ "conformance/lpm", "manager/lpm", "cli/portable", "adapters/proper-lockfile" ])
        assert.deepEqual(where(file), [ "darwin", "win32" ], file)
    for (const file of [ "conformance/redis", "cli/advisory", "cli/machine" ])
        assert.deepEqual(where(file), [ "darwin" ], file)
    assert.deepEqual(where("servers/addresses"), [])
})

test("a run names what it leaves out, and fails if that is everything", () => {
    const { status, stdout } = runner("--without-servers", "--only", "conformance/redis.test", "--only", "conformance/etcd.test")
    assert.match(stdout, /left out: needs servers.*\n +__test__\/conformance\/redis\.test\.mjs\n +__test__\/conformance\/etcd\.test\.mjs\n/)
    assert.equal(status, 1)
})

test("a file needs the servers that it imports, also through other modules", () => {
    const of = (file) => serversOf(`__test__/${file}.test.mjs`).sort().join(" ")
    assert.equal(of("conformance/spm"), "")
    assert.equal(of("etcd/errors"), "etcd redis")
    assert.equal(of("conformance/pgsql+table"), "pgbouncer postgres")
    assert.equal(of("adapters/advisory-lock"), "pgbouncer postgres")
    assert.equal(of("conformance/kubernetes"), "etcd kubernetes")
    assert.equal(of("conformance/mongodb"), "mongodb")
    assert.deepEqual([ "torture/mongodb", "torture/short" ].map((file) => of(file).includes("mongodb")), [ true, false ])
    assert.match(of("examples/readme"), /^consul etcd (mariadb|mysql) pgbouncer postgres redis$/)
    assert.match(of("cli/operators"), /consul etcd (mariadb|mysql) pgbouncer postgres redis/)
})

/** Returns a function that runs Node.js where the only programs are `scripts`, texts for sh by their names. */
function bareMachine (t, scripts = {}) {
    const folder = mkdtempSync(join(tmpdir(), "ipc-mutex-bare-"))
    t.after(() => rmSync(folder, { recursive: true }))
    for (const [ name, text ] of Object.entries(scripts))
        writeFileSync(join(folder, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 })
    return (args, env) => spawnSync(process.execPath, args,
        { cwd: root, encoding: "utf8", env: { PATH: folder, IPC_MUTEX_TEST_CACHE: folder, PROTOC: "unused", IPC_MUTEX_NATIVE: ADDON, ...env } })
}

test("a run leaves out the files of a missing server and ends with its command, unless all are required", onUnix, (t) => {
    const node = bareMachine(t), args = [ "scripts/test.mjs", "--only", "consul/formats", "--only", "model/transitions" ]
    const optional = node(args)
    assert.match(optional.stdout, /left out: needs consul\n +__test__\/consul\/formats\.test\.mjs\n/)
    assert.match(optional.stdout, /\nconsul is missing \(.*\)\. To install it:\n +\S.*consul.*\n\n[1-9]\d* passed, 0 failed\n$/)
    assert.equal(optional.status, 0)
    const required = node(args, { IPC_MUTEX_TEST_REQUIRE: "all" })
    assert.match(required.stdout, /FAILED +__test__\/consul\/formats/)
    assert.equal(required.status, 1)
})

test("--packets finds the files that drop packets by their imports, also through other modules", () => {
    const names = runner("--list", "--packets").stdout.split("\n")
    const files = [ "table/keepalive", "reservations/kubernetes", "torture/packets", "torture/short", "conformance/redis" ]
    assert.deepEqual(files.filter((file) => names.includes(`__test__/${file}.test.mjs`)), files.slice(0, 3))
})

test("a packet test that is skipped or left out fails only a run with --packets", onUnix, (t) => {
    const node = bareMachine(t, { unshare: "exit 1" }), args = [ "scripts/test.mjs", "--only", "support/hosts" ]
    for (const [ more, fate ] of [ [ [], /^skipped __test__/m ], [ [ "--without-servers" ], /^left out: /m ] ]) {
        const [ optional, required ] = [ [], [ "--packets" ] ].map((run) => node([ ...args, ...more, ...run ], { IPC_MUTEX_TEST_REQUIRE: "all" }).stdout)
        assert.match(optional, fate)
        assert.doesNotMatch(optional, /nothing is skipped/)
        assert.match(required, /^FAILED .* nothing is skipped or left out/m)
    }
})

test("a file that is run by hand leaves out a test whose server is missing, unless all are required", onUnix, (t) => {
    const node = bareMachine(t), args = [ "--input-type", "module", "--eval", `
        import test from "node:test"
        import { consul } from "./__test__/support/servers.mjs"
        test("on Consul", (t) => consul(t))` ]
    const optional = node(args)
    assert.match(optional.stdout, /left out: a server is missing/)
    assert.deepEqual([ optional.status, node(args, { IPC_MUTEX_TEST_REQUIRE: "all" }).status ], [ 0, 1 ])
})

test("warnings and format fail a run only on the pinned Rust, and only with clippy and rustfmt", onUnix, (t) => {
    const pinned = readFileSync(join(root, ".github/rust-version"), "utf8").trim()
    const cargo = `echo 'warning: a crate generated 1 warning'; [ "$1" != fmt ] && { [ -z "$RUSTC_WORKSPACE_WRAPPER" ] || clippy-driver; }`
    const run = (version, component) => bareMachine(t, { cargo, rustc: `echo rustc ${version}`, "clippy-driver": component, rustfmt: component })(
        [ "scripts/test.mjs", "--only", "rust: build and lint", "--only", "rust: format", "--only", "loom" ]).stdout
    assert.match(run(pinned, "echo it 1"), /\n0 passed, 3 failed\n$/)
    assert.match(run("1.999.0", "echo it 1"), /left out: .* this is 1\.999\.0\n +rust: build and lint\n +rust: format\n[^]*\n1 passed, 0 failed\n$/)
    assert.match(run(pinned, "exit 1"), /rustup component add clippy\n[^]*rustup component add rustfmt\n[^]*\n1 passed, 0 failed\n$/)
})

test("a skipped suite is reported, so that its file does not count as empty", async () => {
    const { value } = await count([ { type: "test:pass", data: { name: "signals", skip: "needs Linux", details: { type: "suite" } } } ]).next()
    assert.deepEqual(JSON.parse(value).skipped, [ "signals (needs Linux)" ])
})
