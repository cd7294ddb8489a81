// A team packs under its own name, publishes to its registry, and installs from there without Rust.
// The registry is Verdaccio, as the lock file in verdaccio/ pins it. It listens on the loopback interface and has no uplink.
// time limit: 1500 s
// time limit of a test: 1200 s
import assert from "node:assert/strict"
import { execFile } from "node:child_process"
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import { after, test } from "node:test"
import { promisify } from "node:util"
import { buildSync } from "esbuild"
import { PLATFORMS, platformId } from "../../lib/addon/platform.js"
import { root } from "../../scripts/cargo.mjs"
import { npm } from "../../scripts/pack.mjs"
import { binaryName } from "../../scripts/platforms.mjs"
import { startChild, waitFor } from "../support/children.mjs"
import { takePort } from "../support/ports.mjs"
import { installed } from "../support/runtime.mjs"

const NAME = "@acme/locks", OWN = platformId(), OTHER = "win32-x64-msvc"
const manifestText = readFileSync(join(root, "package.json"), "utf8"), { version, files, exports, bin } = JSON.parse(manifestText)
const home = realpathSync(mkdtempSync(join(tmpdir(), "ipc-mutex-registry-"))), clone = join(home, "clone")
const port = await takePort(), registry = `http://127.0.0.1:${port}/`

after(() => rmSync(home, { recursive: true, force: true }))

function write (file, content) {
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, content, { mode: 0o755 })
}

/** The commands know no other registry, and no programs but Node.js, npm and a shell. Only the clone has cargo. */
async function run (cwd, program, ...args) {
    const env = { HOME: home, PATH: `${home}/tools:${cwd}/tools:${cwd}/node_modules/.bin`, npm_config_registry: registry }
    return (await promisify(execFile)(program, args, { cwd, env })).stdout.trim()
}

mkdirSync(join(home, "tools"))
for (const [ name, file ] of Object.entries({ node: process.execPath, npm: installed("npm"), sh: "/bin/sh" }))
    symlinkSync(file, join(home, "tools", name))
write(join(home, ".npmrc"), `//127.0.0.1:${port}/:_authToken=test\nupdate-notifier=false\naudit=false\naccess=public\n`)
for (const part of [ ...files, "package.json", ".npmrc", "Cargo.toml", "LICENSE", "scripts", "npm" ])
    cpSync(join(root, part), join(clone, part), { recursive: true })
symlinkSync(join(root, "node_modules"), join(clone, "node_modules"), "junction")
// The real cargo would download the crates of the other platform for the licence notices.
const metadata = { packages: [ { id: "addon", name: "ipc-mutex", source: null } ], resolve: { nodes: [ { id: "addon", deps: [] } ] } }
write(join(clone, "tools/cargo"), `#!/bin/sh\necho '${JSON.stringify(metadata)}'\n`)

async function startRegistry (t) {
    const folder = join(home, "verdaccio"), config = join(folder, "config.yaml")
    cpSync(join(root, "__test__/package/verdaccio"), folder, { recursive: true })
    npm([ "ci", "--no-audit", "--no-fund", "--ignore-scripts", "--prefer-offline" ], folder)
    const packages = { "**": { access: "$all", publish: "$all" } }
    write(config, JSON.stringify({ storage: "storage", uplinks: {}, packages, max_body_size: "500mb", log: { type: "stdout", level: "http" } }))
    const server = await startChild(t, join(folder, "node_modules/verdaccio/bin/verdaccio"), [ "--config", config, "--listen", `127.0.0.1:${port}` ])
    await waitFor(() => fetch(`${registry}-/ping`).then(({ ok }) => ok, () => false), { timeout: 300_000, what: () => `Verdaccio: ${server.stderr}` })
    return server
}

/** A project that has installed the package as `name`. Its main.cjs prints the mode of a lock. */
async function install (name, range) {
    const path = mkdtempSync(join(home, "project-"))
    write(join(path, "package.json"), JSON.stringify({ private: true, dependencies: { [name]: range } }))
    write(join(path, "main.cjs"), `new (require("${name}").LockManager)("spm:").withLock("a", (lock) => console.log(lock.mode))`)
    await run(path, "npm", "install", "--registry", registry)
    return path
}

async function assertWorks (path, name) {
    assert.equal(await run(path, "node", "main.cjs"), "exclusive")
    assert.equal(await run(path, "ipc-mutex", "exec", "--name", "job", `lpm:?dir=${path}`, "--", "sh", "-c", "echo ran"), "ran")
    for (const command of Object.keys(bin))
        assert.ok((await run(path, command, "--version")).includes(version), command)
    symlinkSync(join(root, "node_modules/@nestjs"), join(path, "node_modules/@nestjs"))
    const entries = Object.keys(exports).filter((entry) => !entry.endsWith(".json")).map((entry) => name + entry.slice(1))
    const source = `${entries.map((entry, index) => `import * as entry${index} from "${entry}"; void entry${index}`).join("\n")}
        import { LockManager } from "${name}"
        new LockManager("spm:").withLock("a", (lock) => lock.mode).then((mode: string) => console.log(mode))`
    for (const file of [ "typed.mts", "typed.cts" ])
        write(join(path, file), source)
    await run(path, "node", join(root, "node_modules/typescript/bin/tsc"), "--strict", "--module", "nodenext", "--target", "es2022", "--skipDefaultLibCheck",
        "--types", "node", "--typeRoots", join(root, "node_modules/@types"), "typed.mts", "typed.cts")
    for (const file of [ "typed.mjs", "typed.cjs" ])
        assert.equal(await run(path, "node", file), "exclusive")
}

/** As with pnpm, only the main package then sees the platform package. */
function isolate (path, name) {
    mkdirSync(join(path, "store"))
    renameSync(join(path, "node_modules"), join(path, "store/node_modules"))
    mkdirSync(dirname(join(path, "node_modules", name)), { recursive: true })
    symlinkSync(join(path, "store/node_modules", name), join(path, "node_modules", name))
}

test("nothing is packed without a scope of the team, a binary and a new folder", async () => {
    for (const [ args, stderr ] of [
        [ "--team out", /a scope that you own/ ],
        [ "--team out --name locks", /a scope that you own/ ],
        [ "--team out --name @ipc-mutex/locks", /a scope that you own/ ],
        [ "--release out --name locks", /a scope that you own/ ],
        [ `out --name ${NAME}`, /npm run pack:team/ ],
        [ `--team out --name ${NAME}`, /no binary is built/ ],
        [ `--team lib --name ${NAME}`, /is not empty/ ]
    ])
        await assert.rejects(run(clone, "node", "scripts/pack.mjs", ...args.split(" ")), { code: 1, stderr }, args)
    assert.equal(existsSync(join(clone, "out")), false)
})

test("a build script's copy of the shutdown example works and bundles, whether the team uses the alias or not", async () => {
    write(join(clone, `addons/addon-${OTHER}`, binaryName(OTHER)), "another binary")
    const tarball = (await run(clone, "node", "scripts/pack.mjs", "--team", "for-copies", "--name", NAME)).split("\n").at(-1)
    for (const name of [ NAME, "ipc-mutex" ]) {
        const path = mkdtempSync(join(home, "copies-")), folder = join(path, "node_modules", name)
        mkdirSync(folder, { recursive: true })
        await promisify(execFile)("tar", [ "-xzf", tarball, "--strip-components=1", "-C", folder ])
        for (const file of [ "shutdown.mjs", "shutdown.ts" ]) {
            cpSync(join(folder, "examples/shutdown", file), join(path, file))
            write(join(path, `main-${file}`), `import { allServersCloser, onShutdown } from "./${file}"
                onShutdown(() => allServersCloser()().then(() => console.log("stopped")))
                setInterval(() => {}, 1000)
                process.kill(process.pid, "SIGTERM")`)
            buildSync({ absWorkingDir: path, entryPoints: [ `main-${file}` ], bundle: true, platform: "node", outfile: "bundle.cjs" })
            assert.equal(await run(path, "node", "bundle.cjs"), "stopped", `${file} of ${name}`)
        }
        assert.equal(await run(path, "node", "main-shutdown.mjs"), "stopped", name)
    }
})

test("a package in a team's registry", async (t) => {
    const server = await startRegistry(t)
    cpSync(join(root, binaryName(OWN)), join(clone, binaryName(OWN)))
    write(join(clone, `addons/addon-${OTHER}`, binaryName(OTHER)), "another binary")
    for (const tarball of (await run(clone, "npm", "run", "--silent", "pack:team", "--", "packed", "--name", NAME)).split("\n"))
        await run(clone, "npm", "publish", tarball, "--registry", registry, "--tag", "latest")
    assert.equal(readFileSync(join(clone, "package.json"), "utf8"), manifestText)

    await t.test("is restricted, and depends on the binaries that were present", async () => {
        const names = [ NAME, `${NAME}-${OWN}`, `${NAME}-${OTHER}` ]
        const manifests = await Promise.all(names.map(async (name) => (await (await fetch(registry + name)).json()).versions[version]))
        assert.deepEqual(manifests[0].optionalDependencies, { [names[1]]: version, [names[2]]: version })
        for (const { publishConfig, scripts } of manifests)
            assert.deepEqual([ publishConfig, scripts ], [ { access: "restricted" }, undefined ])
    })

    for (const [ name, range ] of [ [ NAME, version ], [ "ipc-mutex", `npm:${NAME}@${version}` ] ]) {
        const path = await install(name, range)

        await t.test(`as ${name}, has the library, subpaths, typings and commands`, () => assertWorks(path, name))

        await t.test(`as ${name}, shows its own platform packages to file tracers`, () => {
            const loader = readFileSync(join(path, "node_modules", name, "lib/addon/native.js"), "utf8"), [ , scope ] = /let scope = "(.*)"/.exec(loader)
            const traced = loader.match(/(?<=require\.resolve\(`\$\{scope\})[^`]+/g).map((rest) => scope + rest)
            assert.deepEqual(traced, PLATFORMS.flatMap((id) => [ `${NAME}-${id}`, `${NAME}-${id}/package.json` ]))
        })

        await t.test(`as ${name}, says how to add a platform`, () => assert.rejects(
            run(path, "node", "-e", "Object.defineProperties(process, { platform: { value: 'win32' }, arch: { value: 'arm64' } }); require('./main.cjs')"),
            { stderr: /packed without a binary for this platform.*pack:team.*publish @acme\/locks-win32-arm64-msvc/ }))

        await t.test(`as ${name}, finds its binary from a bundle in the layout of pnpm`, async () => {
            isolate(path, name)
            buildSync({ absWorkingDir: path, entryPoints: [ "main.cjs" ], bundle: true, platform: "node", outfile: "dist/whole.js" })
            assert.equal(await run(path, "node", "dist/whole.js"), "exclusive")
        })
    }

    await t.test("makes npm ask for no package outside the team's scope but the optional peers", () => {
        const asked = server.stdout.match(/(?<=GET \/)[@\w][\w-]*/g).filter((scope) => scope !== "@nestjs")
        assert.deepEqual(new Set(asked), new Set([ "@acme" ]))
    })
})
