// The lists of scripts/faults/ fit the code and the tests, and the command's verdicts are right. `npm run test:faults` tries the faults themselves.
import assert from "node:assert/strict"
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { test } from "node:test"
import { root } from "../../scripts/cargo.mjs"
import { OF_FEATURES } from "../../scripts/faults/javascript.mjs"
import { IN_JAVASCRIPT, IN_RUST, planted, plantedInRust } from "../../scripts/faults/list.mjs"
import { tryInNode } from "../../scripts/faults/trial.mjs"
import { modulesOf } from "./needs.mjs"
import { partsOf } from "./selection.mjs"
import { onLinux } from "./systems.mjs"

const FAULTS = [ ...IN_JAVASCRIPT, ...IN_RUST ]
const texts = new Map()
const read = (path) => texts.getOrInsertComputed(path, () => readFileSync(join(root, path), "utf8"))
const isRust = (file) => file.endsWith(".rs")

/** The faults' tests that `isWrong` accepts. */
const wrongTests = (faults, isWrong) =>
    faults.flatMap(({ name, tests }) => tests.filter(([ file, title ]) => isWrong(file, title)).map(([ file, title ]) => ({ name, file, title })))

test("each planted fault has a name of its own, a test, and changes that fit the code", () => {
    assert.equal(new Set(FAULTS.map(({ name }) => name)).size, FAULTS.length)
    assert.deepEqual(FAULTS.filter(({ changes, tests }) => changes.length === 0 || tests.length === 0), [])
    for (const fault of IN_JAVASCRIPT)
        planted([ fault ])
    plantedInRust()
})

test("each change of the Rust code is behind the switch", () => {
    const isSwitched = ([ , old, changed ]) => changed === old || changed.includes("BROKEN")
    assert.deepEqual(IN_RUST.filter(({ changes }) => !changes.every(isSwitched)), [])
})

test("each planted fault names tests that exist", () => {
    const modules = new Map()
    const exists = (file, title) => isRust(file) ? new RegExp(`test\\]\\s+(async )?fn \\w*${title}`).test(read(file))
        : file.endsWith(".test.mjs") && modules.getOrInsertComputed(file, modulesOf).some((module) => read(module).includes(title))
    assert.deepEqual(wrongTests(FAULTS, (file, title) => !exists(file, title)), [])
})

test("npm test has the tests of the features' faults, and no other fault needs the release's run", () => {
    assert.deepEqual(wrongTests(OF_FEATURES, (file) => Object.keys(partsOf(file)).join() !== "standard"), [])
    assert.deepEqual(wrongTests(FAULTS, (file) => isRust(file) ? !/^crates\/\w+\/src\//.test(file) : "release" in partsOf(file)), [])
})

test("a change is refused if its text is missing or ambiguous, or if it gives a syntax error", () => {
    const plant = (old, changed) => () => planted([ { name: "wrong", changes: [ [ "lib/core/hold.js", old, changed ] ] } ])
    assert.throws(plant("no such text", ""), /"wrong" does not fit: .* 0 times/)
    assert.throws(plant("this", ""), /"wrong" does not fit/)
    assert.throws(plant("module.exports =", "("), SyntaxError)
})

test("only a test that throws counts as a failure, and only a test that has run as a pass", onLinux, async (t) => {
    const cwd = mkdtempSync(join(tmpdir(), "ipc-mutex-verdicts-")), env = { ...process.env, NODE_TEST_CONTEXT: undefined }
    t.after(() => rmSync(cwd, { recursive: true }))
    writeFileSync(join(cwd, "cases.mjs"), `
        import assert from "node:assert/strict"
        import { once } from "node:events"
        import { describe, test } from "node:test"
        describe("a suite", () => {
            test("is right (1 + 1)", () => {})
            test("is wrong", () => assert.equal(1, 2))
            test("never settles", () => new Promise(() => setInterval(() => {}, 1000)))
            test("times out", { timeout: 1 }, (t) => once(t.signal, "abort"))
            test("lacks a name", () => missing())
        })`)
    const expected = {
        "right (1 + 1)": "passes", "is wrong": "fails",
        "times out": "gives no verdict", "lacks a name": "gives no verdict", "no such title": "gives no verdict"
    }
    for (const [ title, outcome ] of Object.entries(expected))
        assert.equal((await tryInNode("cases.mjs", title, { cwd, env })).outcome, outcome, title)
    assert.deepEqual(await tryInNode("cases.mjs", "never settles", { cwd, env, limit: 100 }), { outcome: "gives no verdict", detail: "it hangs" })
})
