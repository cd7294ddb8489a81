// The short conformance suite and a schedule, on what users get: the tarballs, whose JavaScript is bundled, installed in an empty folder.
// time limit: 900 s
import { after, before, test } from "node:test"
import assert from "node:assert/strict"
import { cpSync, mkdtempSync, readFileSync, realpathSync, rmSync, statSync, writeFileSync } from "node:fs"
import { spawnSync } from "node:child_process"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { platformId, platformPackage } from "../../lib/addon/platform.js"
import { root } from "../../scripts/cargo.mjs"
import { npm, pack } from "../../scripts/pack.mjs"
import { binaryName } from "../../scripts/platforms.mjs"
import { addSuite } from "../support/packed-suite.mjs"
import { redis } from "../support/servers.mjs"

const user = realpathSync(mkdtempSync(join(tmpdir(), "ipc-mutex-packed-")))
let tarballs

before(() => {
    // As in bundlers.test.mjs, the addon is added afterwards.
    const binary = binaryName(platformId()), placeholder = join(user, "placeholder")
    writeFileSync(placeholder, "")
    writeFileSync(join(user, "package.json"), "{}")
    tarballs = pack(user, placeholder)
    npm([ "install", "--offline", "--no-audit", "--no-fund", ...tarballs ], user)
    cpSync(join(root, binary), join(user, "node_modules", platformPackage(), binary))
    addSuite(user)
})

after(() => rmSync(user, { recursive: true, force: true }))

/** Runs Node.js in the project, and returns what it prints. Without `NODE_TEST_CONTEXT`, a test file reports as it does by hand. */
function run (...args) {
    const env = { ...process.env, IPC_MUTEX_NATIVE: undefined, NODE_TEST_CONTEXT: undefined, IPC_MUTEX_TEST_PART: "short" }
    const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd: user, env, encoding: "utf8" })
    assert.equal(status, 0, stdout + stderr)
    return stdout
}

test("the installed package is bundled, and its tarball stays small", () => {
    assert.match(readFileSync(join(user, "node_modules/ipc-mutex/index.js"), "utf8"), /lib\/bundles/)
    // The bound catches a source map, or a module that is bundled twice.
    const { size } = statSync(tarballs[0])
    assert.ok(size < 900_000, `${size} bytes`)
})

for (const model of [ "spm", "mpm", "lpm", "redis" ])
    test(`${model}: passes the short conformance suite`, () => {
        assert.match(run(`__test__/conformance/${model}.test.mjs`), /^\S+ pass [1-9]/m)
    })

test("two instances on Redis run a scheduled job once", async (t) => {
    const server = await redis(t)
    writeFileSync(join(user, "schedule.mjs"), `import { LockManager } from "ipc-mutex"
        const instances = [ 0, 1 ].map(() => new LockManager(process.argv[2])), alive = setInterval(() => {}, 1000)
        await new Promise((resolve) => {
            for (const locks of instances)
                locks.schedule("report", { cron: "0 0 29 2 *", immediately: true }, () => resolve(console.log("ran")))
        })
        await Promise.all(instances.map((locks) => locks.shutdown()))
        clearInterval(alive)`)
    assert.equal(run("schedule.mjs", server.url("")), "ran\n")
})
