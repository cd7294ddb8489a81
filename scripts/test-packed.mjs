// Runs the conformance suite with the packages that a user has: both tarballs, installed in an empty folder.
//   node scripts/test-packed.mjs [npm | pnpm | yarn ...] [--only <model or server> ...]      default: npm, spm, mpm and lpm
// pnpm and yarn are taken from the registry. The exit code is 1 if a test fails.
import "./not-a-test.mjs"
import { spawnSync } from "node:child_process"
import { mkdirSync, mkdtempSync, readdirSync, realpathSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { parseArgs } from "node:util"
import { addSuite } from "../__test__/support/packed-suite.mjs"
import { platformPackage } from "../lib/addon/platform.js"
import { npm, pack } from "./pack.mjs"

const { positionals, values } = parseArgs({ allowPositionals: true, options: { only: { type: "string", multiple: true, default: [ "spm", "mpm", "lpm" ] } } })

/** Arguments of npm. */
const INSTALL = {
    npm: [ "install", "--no-audit", "--no-fund" ],
    pnpm: [ "exec", "--yes", "--", "pnpm@latest", "install" ],
    yarn: [ "exec", "--yes", "--", "yarn@1", "install", "--no-lockfile" ]
}

/** An empty project that depends on the tarballs alone, with the suite beside it. */
function project (manager, folder, tarballs) {
    const path = join(folder, manager)
    mkdirSync(path)
    const dependencies = { "ipc-mutex": `file:${tarballs[0]}`, [platformPackage()]: `file:${tarballs[1]}` }
    writeFileSync(join(path, "package.json"), JSON.stringify({ name: "user", version: "1.0.0", private: true, dependencies }))
    console.log(npm(INSTALL[manager], path))
    addSuite(path)
    return path
}

const folder = realpathSync(mkdtempSync(join(tmpdir(), "ipc-mutex-packed-")))
try {
    const tarballs = pack(folder)
    for (const manager of positionals.length > 0 ? positionals : [ "npm" ]) {
        const path = project(manager, folder, tarballs)
        const files = readdirSync(join(path, "__test__/conformance")).filter((file) => values.only.includes(file.replace(/\.test\.mjs$/, "")))
        console.log(`\n=== installed by ${manager}: ${files.join(", ")} ===`)
        const env = { ...process.env }
        delete env.IPC_MUTEX_NATIVE
        const args = [ "--test", "--test-reporter", "dot", ...files.map((file) => `__test__/conformance/${file}`) ]
        const { status } = spawnSync(process.execPath, args, { cwd: path, env, stdio: "inherit" })
        console.log(status === 0 ? "\npassed" : "\nFAILED")
        process.exitCode ||= status === 0 ? 0 : 1
    }
}
finally {
    rmSync(folder, { recursive: true, force: true })
}
