// Runs processes of the previous release and of this tree on the same locks, on lpm: and on every server:
//   npm run test:upgrade                          builds that release in target/upgrade/, where it stays for the next run
//   npm run test:upgrade -- <commit or folder>    takes that commit, or a clone that is built in the folder
//   ... --only <store>                            may be repeated
// The stores are lpm, redis, pgsql, pgsql+table, mysql (MariaDB), oracle-mysql, mongodb, consul, etcd and kubernetes.
import "./not-a-test.mjs"
import { spawnSync } from "node:child_process"
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs"
import { join, resolve } from "node:path"
import { parseArgs } from "node:util"
import { root } from "./cargo.mjs"
import { PREVIOUS } from "./previous-release.mjs"

const { positionals, values } = parseArgs({ allowPositionals: true, options: { only: { type: "string", multiple: true, default: [] } } })

function fail (message) {
    console.error(`test:upgrade: ${message}`)
    process.exit(1)
}

function run (program, args, cwd = root, env = {}) {
    // IPC_MUTEX_NATIVE would give both releases the same addon.
    const { status, error } = spawnSync(program, args, { cwd, stdio: "inherit", env: { ...process.env, IPC_MUTEX_NATIVE: undefined, ...env } })
    if (status !== 0)
        fail(error?.message ?? `${[ program, ...args ].join(" ")} failed`)
}

/** The folder with a debug build of a commit. */
function build (commit) {
    const found = spawnSync("git", [ "rev-parse", "--verify", "--quiet", `${commit}^{commit}` ], { cwd: root, encoding: "utf8" })
    if (found.status !== 0)
        fail(`${commit} is neither the folder of a package nor a commit of this clone`)
    const hash = found.stdout.trim()
    const folder = join(root, "target/upgrade", hash)
    if (!existsSync(join(folder, "built"))) {
        mkdirSync(folder, { recursive: true })
        run("git", [ "archive", "--output", join(folder, "source.tar"), hash ])
        run("tar", [ "-xf", "source.tar" ], folder)
        // In a common target folder, cargo could take one release's library for the other's.
        run(process.execPath, [ "scripts/build.mjs", "--dev" ], folder, { CARGO_TARGET_DIR: join(folder, "target") })
        rmSync(join(folder, "target"), { recursive: true, force: true })
        writeFileSync(join(folder, "built"), "")
    }
    return folder
}

if (positionals.length > 1)
    fail("name at most one release: npm run test:upgrade -- [commit or folder] [--only <store>]")
const [ release = PREVIOUS.commit ] = positionals, given = resolve(process.env.INIT_CWD ?? "", release)
const earlier = existsSync(join(given, "index.js")) ? given : build(release)
run(process.execPath, [ "scripts/build.mjs", "--dev", "--if-needed" ])
run(process.execPath, [ "--test-reporter", "spec", "__test__/upgrade/fleets.mjs", earlier, ...values.only ])
