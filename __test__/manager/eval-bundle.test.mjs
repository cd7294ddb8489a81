// detectDeadlocks in code without a file name. In its development mode, webpack runs each module with eval().
import assert from "node:assert/strict"
import { execFileSync } from "node:child_process"
import { mkdtempSync, readFileSync, rmSync } from "node:fs"
import { createRequire } from "node:module"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { test } from "node:test"
import { setImmediate as turn } from "node:timers/promises"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { runInThisContext } from "node:vm"
import { LockManager } from "../../index.mjs"
import { runtime } from "../support/runtime.mjs"

const skip = runtime !== "node" && "only Node.js has detectDeadlocks"
const require = createRequire(import.meta.url), pathOf = (file) => fileURLToPath(new URL(file, import.meta.url))

for (const [ title, externals ] of Object.entries({
    "leaves the package out": { "../../index.mjs": `commonjs ${pathOf("../../index.js")}` },
    "has the package": {}
}))
    test(`in a development bundle that ${title}, only deadlocked holders get ERR_DEADLOCK`, { skip }, async (t) => {
        const path = mkdtempSync(join(tmpdir(), "ipc-mutex-eval-")), bundle = join(path, "main.js")
        t.after(() => rmSync(path, { recursive: true, force: true }))
        const entry = pathOf("eval-bundle-program.mjs")
        const stats = await promisify(require("webpack"))({ mode: "development", target: "node", entry, externals, output: { path } })
        assert.deepEqual(stats.compilation.errors, [])
        assert.match(readFileSync(bundle, "utf8"), /^eval\(.*starts a task/m)

        const env = { ...process.env, IPC_MUTEX_NATIVE: Object.keys(require.cache).find((file) => file.endsWith(".node")) }
        const { deadlocked, correct } = JSON.parse(execFileSync(process.execPath, [ bundle ], { env, encoding: "utf8" }))
        assert.deepEqual(new Set(Object.values(deadlocked)), new Set([ "ERR_DEADLOCK" ]), JSON.stringify(deadlocked))
        assert.deepEqual(new Set(Object.values(correct)), new Set([ "added" ]), JSON.stringify(correct))
    })

test("a returned call in a script without a name gets ERR_DEADLOCK", { skip }, async (t) => {
    const locks = new LockManager("spm:", { detectDeadlocks: true })
    t.after(() => locks.close())
    await locks.open()
    const run = runInThisContext(`(locks) => {
        const add = async () => locks.withLock("cart", () => {})
        return locks.withLock("cart", async () => { await add() })
    }`, { filename: "" })
    let code
    run(locks).catch((error) => code = error.code)
    for (let count = 0; count < 20; count++)
        await turn()
    assert.equal(code, "ERR_DEADLOCK")
})
