// `scripts/test.mjs --since <commit> --repeat <n>`. Each test has a repository of its own, with a copy of the scripts.
import assert from "node:assert/strict"
import { execFileSync, spawn, spawnSync } from "node:child_process"
import { once } from "node:events"
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import test from "node:test"
import { root } from "../../scripts/cargo.mjs"
import { outline } from "../../scripts/outline.mjs"
import { atEnd } from "./ending.mjs"
import { alive } from "./processes.mjs"
import { onUnix } from "./systems.mjs"
import { waitFor } from "./waiting.mjs"

const SINCE = [ "--since", "HEAD" ]
/** `log` is a test's function that notes its title. */
const HEAD = `import { describe, test } from "node:test"
    import { appendFileSync, readFileSync } from "node:fs"
    const log = (t) => appendFileSync("log", t.name + "\\n")\n`

/** Commits the modules `before`, and then changes the working tree to `after`, where null removes a file. Paths are below `__test__/`. */
function project (t, before, after = {}) {
    const cwd = mkdtempSync(join(tmpdir(), "ipc-mutex-repeat-"))
    const options = { cwd, encoding: "utf8", env: { PATH: process.env.PATH, TMPDIR: cwd, IPC_MUTEX_NATIVE: "unused" } }
    atEnd(t, () => rmSync(cwd, { recursive: true, maxRetries: 5 }))
    for (const path of [ "scripts", "__test__/support", ".github/rust-version", "package.json" ])
        cpSync(join(root, path), join(cwd, path), { recursive: true, filter: (file) => !file.endsWith(".test.mjs") })
    for (const path of [ "lib", "node_modules" ])
        symlinkSync(join(root, path), join(cwd, path))
    const write = (modules) => Object.entries(modules).forEach(([ name, text ]) => {
        const path = join(cwd, "__test__", name)
        mkdirSync(dirname(path), { recursive: true })
        return text === null ? rmSync(path) : writeFileSync(path, HEAD + text)
    })
    write(before)
    for (const args of [ [ "init" ], [ "add", "__test__" ], [ "commit", "--message", "before" ] ])
        execFileSync("git", [ "-c", "user.name=test", "-c", "user.email=test@example.com", ...args ], { ...options, stdio: "pipe" })
    write(after)
    writeFileSync(join(cwd, "log"), "")
    return {
        run: (...args) => spawnSync(process.execPath, [ "scripts/test.mjs", ...args ], options),
        start: (...args) => spawn(process.execPath, [ "scripts/test.mjs", ...args ], options),
        logged: () => readFileSync(join(cwd, "log"), "utf8").split("\n").filter(Boolean).sort()
    }
}

const busyProcesses = (output) => /^busy processes: (.+)$/m.exec(output)[1].split(" ").map(Number)
const ended = (pids) => waitFor(() => !pids.some(alive), { what: `the end of ${pids}` })

test("only new and changed tests are repeated, also those of a shared module and of untracked files", onUnix, async (t) => {
    const suite = (body) => `export function suite (store) { test(\`\${store}: old\`, log); test(\`\${store}: changed (1+1)\`, ${body}) }`
    const { run, logged } = project(t, {
        "own.test.mjs": `test("old", log); describe("group", () => { test("changed", log); test("changed not", log) })`,
        "suite.mjs": suite("log"),
        "one.test.mjs": `import { suite } from "./suite.mjs"; suite("one")`,
        "unused.test.mjs": `import { suite } from "./suite.mjs"; test("unused", log)`,
        "moved.test.mjs": `import "./support/scale.mjs"; test("moved", log)`
    }, {
        "own.test.mjs": `test("old", log); describe("group", () => { test("changed", (t) => log(t)); test("changed not", log) })`,
        "suite.mjs": suite("(t) => log(t)"),
        "two.test.mjs": `import { suite } from "./suite.mjs"; suite("two")`,
        "moved.test.mjs": null,
        "below/moved.test.mjs": `import "../support/scale.mjs"; test("moved", log)`
    })
    const { status, stdout } = run(...SINCE, "--repeat", "2")
    assert.deepEqual(logged(), [ "changed", "one: changed (1+1)", "two: changed (1+1)", "two: old" ].flatMap((title) => [ title, title ]), stdout)
    assert.deepEqual([ status, stdout.trimEnd().split("\n").at(-1) ], [ 0, "8 passed, 0 failed" ])
    assert.equal(stdout.match(/^ok .*unused/gm).length, 1)
    assert.doesNotMatch(stdout, /vanished|skipped/)
    await ended(busyProcesses(stdout))
})

test("a failure in a later round ends the run, and a file that still runs", onUnix, async (t) => {
    const { run, logged } = project(t, {}, {
        "racing.test.mjs": `test("races", (t) => { log(t); if (readFileSync("log", "utf8") !== "races\\n") throw new Error("lost the race") })`,
        "endless.test.mjs": `test("never ends", () => new Promise(() => setInterval(() => {}, 1000)))`
    })
    const { status, stdout } = run(...SINCE, "--repeat", "500")
    assert.match(stdout, /\nfailed: __test__\/racing\.test\.mjs: races \(round \d+ of 500\)\n +lost the race\n1 passed, 1 failed\n$/)
    assert.equal(status, 1)
    assert.ok(logged().length <= 12, "no round begins after the failure")
    await ended(busyProcesses(stdout))
})

test("vanished tests and suites are named, and so are changed helpers", onUnix, (t) => {
    const { run } = project(t, {
        "overwritten.test.mjs": `test("first", log); test("in both", log); test("moves", log)`,
        "removed.test.mjs": `import { suite } from "./suite.mjs"; suite(); test("in both", log)`,
        "suite.mjs": "export const suite = () => {}"
    }, { "overwritten.test.mjs": `test("in both", log)`, "removed.test.mjs": null, "other.test.mjs": `test("moves", log)`, "helper.mjs": "" })
    const { status, stdout } = run(...SINCE, "--repeat", "2")
    assert.deepEqual([ status, ...stdout.trimEnd().split("\n") ], [ 0,
        "no test is new or changed since HEAD",
        "changed, but without a test of their own, so their users are not repeated:",
        "    __test__/helper.mjs",
        "vanished since HEAD:",
        "    __test__/overwritten.test.mjs: first",
        "    __test__/removed.test.mjs: in both",
        "    __test__/removed.test.mjs: suite()"
    ])
})

test("a file runs whole if its setup has changed, or a changed test has a computed title", onUnix, (t) => {
    const files = (value) => ({
        "setup.test.mjs": `process.env.MODE = "${value}"; test("old", log)`,
        "title.test.mjs": `for (const title of [ "${value}" ]) test(title, log)`
    })
    const { stdout } = project(t, files("before"), files("after")).run(...SINCE, "--list")
    assert.equal(stdout, "__test__/setup.test.mjs (whole)\n__test__/title.test.mjs (whole)\n")
})

test("a test changes with its table and the definitions that it uses, but not with comments, folders or other tests", () => {
    const text = `const limit = 1, other = 2, helper = () => limit, program = new URL("./program.mjs", import.meta.url)
        for (const row of [ 3 ]) { staged("wrapped", () => helper(row, program)); test("neighbour", () => 4) }`
    const digest = (text) => outline("__test__/a.test.mjs", text).find(({ title }) => title === "wrapped").digest
    const changes = ([ old, changed ]) => digest(text.replace(old, changed)) !== digest(text)
    assert.deepEqual([ [ "1", "9" ], [ "3", "9" ], [ "program.mjs", "other.mjs" ] ].map(changes), [ true, true, true ])
    assert.deepEqual([ [ "2", "9" ], [ "4", "9" ], [ "./", "../below/" ], [ "row, ", "row, // why\n" ] ].map(changes), [ false, false, false, false ])
})

for (const signal of [ "SIGINT", "SIGKILL" ])
    test(`the busy processes end when the runner gets ${signal}`, onUnix, async (t) => {
        const { start, logged } = project(t, {}, {
            "waits.test.mjs": `test("outlasts the runner", (t) => { const runner = process.ppid; log(t); while (process.ppid === runner); })`
        })
        const runner = start(...SINCE, "--repeat", "2"), exited = once(runner, "exit")
        atEnd(t, () => runner.kill("SIGKILL"))
        let output = ""
        runner.stdout.on("data", (chunk) => output += chunk)
        await waitFor(() => logged().length > 0 && output.includes("busy processes"), { timeout: 120_000, what: "the test to begin" })
        assert.ok(busyProcesses(output).every(alive))
        runner.kill(signal)
        await exited
        await ended(busyProcesses(output))
    })

test("a mistake on the command line gets a message without a stack", onUnix, (t) => {
    const { run } = project(t, {})
    for (const [ args, message ] of [
        [ [ "--since", "nothing" ], /^--since needs a commit of this repository, and git knows no "nothing"\n$/ ],
        [ [ "--repeat", "2" ], /^--repeat needs --since <commit>\n$/ ],
        [ [ ...SINCE, "--repeat", "0" ], /^--repeat needs a whole number from 1 to 9999, not "0"\n$/ ],
        [ [ ...SINCE, "--repeat", "1.5" ], /^--repeat needs a whole number/ ],
        [ [ ...SINCE, "--repeat", "-1" ], /^Option '--repeat'/ ],
        [ [ ...SINCE, "--only", "nothing" ], /^no test file is called nothing/ ]
    ]) {
        const { status, stdout, stderr } = run(...args)
        assert.match(stderr, message)
        assert.deepEqual([ status, stdout ], [ 1, "" ])
    }
})
