// The bundlers' recipes of the manual and examples/bundlers, run with the packages that a user has: the tarballs, installed in an empty folder.
// Vite, Bun and Next.js are large, so the project does not depend on them. They come from the lock files in frameworks/.
// time limit: 1500 s
// time limit of a test: 600 s
import { after, before, test } from "node:test"
import assert from "node:assert/strict"
import { execFileSync } from "node:child_process"
import { cpSync, globSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, realpathSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { delimiter, dirname, join, relative } from "node:path"
import platform from "../../lib/addon/platform.js"
import { root } from "../../scripts/cargo.mjs"
import { npm, pack } from "../../scripts/pack.mjs"
import { binaryName } from "../../scripts/platforms.mjs"
import { projectWith } from "../frameworks/project.mjs"
import { startChild, waitFor } from "../support/children.mjs"
import { takePort } from "../support/ports.mjs"

const page = readFileSync(join(root, "docs/deploy.md"), "utf8").split(/^## /m).find((section) => section.startsWith("Bundlers"))
const nextjs = readFileSync(join(root, "docs/frameworks.md"), "utf8").split(/^## /m).find((section) => section.startsWith("Next.js"))
const files = [ ...nextjs.matchAll(/^```js file=(\S+)\n([^]*?)^```$/gm) ]
const example = join(root, "examples/bundlers")
/** The commands of each paragraph after the first. */
const recipes = readFileSync(join(example, "recipes.sh"), "utf8").split("\n\n").slice(1).map((text) => text.replace(/^#.*\n/gm, ""))

const folder = realpathSync(mkdtempSync(join(tmpdir(), "ipc-mutex-bundlers-")))
const user = join(folder, "user")

after(() => rmSync(folder, { recursive: true, force: true }))

before(() => {
    mkdirSync(user)
    writeFileSync(join(user, "package.json"), "{}")
    // npm is slow to compress a debug build, so the addon is added afterwards. install.test.mjs packs the real one.
    const id = platform.platformId(), placeholder = join(folder, "placeholder")
    writeFileSync(placeholder, "")
    npm([ "install", "--offline", "--no-audit", "--no-fund", ...pack(folder, placeholder) ], user)
    cpSync(join(root, binaryName(id)), join(user, "node_modules", `@ipc-mutex/${id}`, binaryName(id)))
    cpSync(example, user, { recursive: true })
    for (const [ , file, code ] of files) {
        mkdirSync(dirname(join(user, file)), { recursive: true })
        writeFileSync(join(user, file), code)
    }
})

/** A copy of the project, laid out as by `manager`. With pnpm, only the main package sees the platform package. */
function project (manager) {
    const path = mkdtempSync(join(folder, `${manager}-`))
    cpSync(user, path, { recursive: true })
    if (manager === "pnpm") {
        const modules = join(path, "node_modules"), binary = `@ipc-mutex/${platform.platformId()}`
        const stored = (name) => `.pnpm/${name.replace("/", "+")}@2/node_modules/${name}`
        for (const name of [ "ipc-mutex", binary ]) {
            mkdirSync(join(modules, stored(name), ".."), { recursive: true })
            renameSync(join(modules, name), join(modules, stored(name)))
        }
        symlinkSync(stored("ipc-mutex"), join(modules, "ipc-mutex"))
        mkdirSync(join(modules, stored("ipc-mutex"), "../@ipc-mutex"))
        symlinkSync(`../../../../${stored(binary)}`, join(modules, stored("ipc-mutex"), "..", binary))
    }
    return path
}

/** The folders with Vite and Bun, if `commands` need one. No script of a package runs, so Bun's program stays in its platform package. */
function largeTools (commands) {
    if (!/\b(vite|bun) /.test(commands))
        return []
    const modules = join(projectWith("vite-and-bun"), "node_modules")
    return [ ...globSync(join(modules, "@oven/*/bin")).sort(), join(modules, ".bin") ]
}

/** Runs `commands` in `cwd` with the bundlers at hand. Gives both outputs, of which bundlers use either for warnings. */
function run (commands, cwd) {
    const env = { ...process.env, PATH: [ join(root, "node_modules/.bin"), ...largeTools(commands), process.env.PATH ].join(delimiter) }
    delete env.IPC_MUTEX_NATIVE
    return execFileSync("sh", [ "-ec", `exec 2>&1\n${commands}` ], { cwd, encoding: "utf8", env })
}

test("each bundler has a recipe, which uses the setting of the page", () => {
    for (const bundler of [ "esbuild", "webpack", "rollup", "vite", "bun" ]) {
        const [ , setting ] = new RegExp(`^\\| ${bundler} \\| \`(.+)\` \\|$`, "im").exec(page)
        const configs = readdirSync(example).filter((file) => file.startsWith(`${bundler}.config.`)).map((file) => readFileSync(join(example, file), "utf8"))
        const recipe = recipes.find((commands) => commands.startsWith(`${bundler} `))
        assert.ok(recipe !== undefined && [ recipe, ...configs ].some((text) => text.includes(setting)), bundler)
    }
})

for (const commands of recipes)
    test(commands.split("\n")[0], () => {
        const printed = run(`rm -rf dist\n${commands}`, user)
        assert.match(printed, /^exclusive\n$/m)
        assert.doesNotMatch(printed, /warning/i)
    })

for (const tool of [ "esbuild", "webpack", "rollup", "vite", "bun" ])
    test(`${tool}: the recipe leaves out subpaths too`, () => {
        const path = project("npm")
        writeFileSync(join(path, "main.mjs"), "import { createServer } from \"ipc-mutex/testing\"\nconsole.log(typeof createServer)\n")
        const printed = run(`rm -rf dist\n${recipes.find((commands) => commands.startsWith(`${tool} `))}`, path)
        assert.match(printed, /^function\n$/m)
        assert.doesNotMatch(printed, /warning|unresolved/i)
        assert.match(run("cat dist/*js", path), /(from |require\()["']ipc-mutex\/testing["']/)
    })

test("the entries for shutdown and metrics work in a bundle, whole or not, and from copies of their example files", () => {
    const path = project("npm"), examples = "node_modules/ipc-mutex/examples"
    symlinkSync(join(root, "node_modules/prom-client"), join(path, "node_modules/prom-client"))
    const program = (imports, measure) => `import { LockManager } from "ipc-mutex"
        import * as client from "prom-client"
        ${imports}
        const locks = new LockManager("spm:", { prefix: "shop:" })
        ${measure}
        onShutdown(async () => console.log(await client.register.getSingleMetricAsString("ipc_mutex_leader")))
        setInterval(() => {}, 1000)
        process.kill(process.pid, "SIGTERM")`
    writeFileSync(join(path, "new.mjs"), program(`import { measureLocks } from "ipc-mutex/prometheus"; import { onShutdown } from "ipc-mutex/shutdown"`,
        `measureLocks(client, { locks, leaders: [ "a" ] })`))
    writeFileSync(join(path, "old.mjs"), program(`import { measureLocks } from "./metrics.mjs"; import { onShutdown } from "./shutdown.mjs"`,
        `measureLocks({ locks, prefix: "shop:", leaders: [ "a" ] })`))
    run(`cp ${examples}/shutdown/shutdown.mjs ${examples}/prometheus/metrics.mjs .`, path)
    for (const file of [ "new.mjs", "old.mjs" ]) {
        const bundled = (options) => `esbuild ${file} --bundle --platform=node --outfile=dist/entries.js ${options} && node dist/entries.js`
        for (const commands of [ `node ${file}`, bundled("--minify"), bundled("--external:ipc-mutex") ])
            assert.match(run(commands, path), /^ipc_mutex_leader\{id="shop:a"\} 0$/m, commands)
    }
})

test("detectDeadlocks works in a whole ES module of esbuild", () => {
    const path = project("npm")
    writeFileSync(join(path, "main.mjs"), `import { LockManager } from "ipc-mutex"
        const locks = new LockManager("spm:", { detectDeadlocks: true })
        await locks.open()
        await locks.withLock("a", async () => { await locks.lock("a") }).catch(({ code }) => console.log("awaited", code))
        await locks.withLock("a", async () => locks.lock("a")).catch(({ code }) => console.log("returned", code))`)
    const printed = run(recipes.find((commands) => commands.startsWith("esbuild ") && commands.includes("--banner")), path)
    assert.match(printed, /^awaited ERR_DEADLOCK\nreturned ERR_DEADLOCK$/m)
})

test("ERR_DEADLOCK names the callers of a bundle that has only the package", () => {
    const path = project("npm")
    writeFileSync(join(path, "vendor.cjs"), "module.exports = require('ipc-mutex')")
    writeFileSync(join(path, "caller.cjs"), `const locks = new (require("./dist/vendor.js").LockManager)("spm:", { detectDeadlocks: true })
        locks.open().then(() => locks.withLock("a", async () => { await locks.lock("a") })).catch(({ message }) => console.log(message))`)
    assert.match(run("esbuild vendor.cjs --bundle --platform=node --outfile=dist/vendor.js && node caller.cjs", path), /caller\.cjs.*again at .*caller\.cjs/)
})

/** How to bundle the JavaScript of the package too, and how to run the result. */
const WHOLE = {
    esbuild: [ "main.cjs --bundle --platform=node --outfile=dist/whole.js", "node" ],
    webpack: [ "--mode none --target node --entry ./main.cjs --output-filename whole.js", "node" ],
    bun: [ "build main.cjs --minify --target=bun --outfile=dist/whole.js", "bun --no-install" ]
}

for (const [ tool, [ options, runtime ] ] of Object.entries(WHOLE))
    test(`${tool}: a whole bundle finds the binary of pnpm after a move, and without one says that it was bundled`, () => {
        const built = project("pnpm"), moved = `${built}-moved`
        assert.doesNotMatch(run(`rm webpack.config.cjs; ${tool} ${options}`, built), /warning/i)
        renameSync(built, moved)
        assert.match(run(`${runtime} dist/whole.js`, moved), /^exclusive$/m)
        const refusal = run(`rm -r node_modules; ${runtime} dist/whole.js || true`, moved)
        assert.match(refusal, /it was bundled; mark ipc-mutex as external.*pnpm workspace, the application itself must list/)
        assert.match(refusal, /set IPC_MUTEX_NATIVE to its path/)
    })

const WITH_REQUIRE = "--banner:js='import { createRequire } from \"node:module\"; const require = createRequire(import.meta.url);'"

test("a whole bundle in the format ESM that does not know its file says that it was bundled", () => {
    const path = project("npm")
    const entries = [ [ "", "" ], ...[ "", "/testing", "/advisory-lock", "/advisory-lock/v2", "/proper-lockfile" ].map((entry) => [ entry, WITH_REQUIRE ]) ]
    for (const [ entry, banner ] of entries) {
        writeFileSync(join(path, "main.mjs"), `import "ipc-mutex${entry}"`)
        const printed = run(`esbuild main.mjs --bundle --platform=node --format=esm --outfile=whole.mjs ${banner}\nnode whole.mjs || true`, path)
        assert.match(printed, /^Error: .* it was bundled as an ES module; mark ipc-mutex as external/m, `ipc-mutex${entry} ${banner}`)
    }
})

test("a whole bundle in the format ESM loads if the bundler replaces __filename", () => {
    const options = `--bundle --platform=node --format=esm --outfile=dist/defined.mjs --define:__filename=ownFile ${WITH_REQUIRE}`
    assert.match(run(`esbuild main.mjs ${options}'const ownFile = process.argv[1];'\nnode dist/defined.mjs`, user), /^exclusive$/m)
})

for (const manager of [ "npm", "pnpm" ])
    test(`the standalone folder of Next.js works alone, with ${manager}`, async (t) => {
        const built = project(manager), alone = `${built}-alone`
        const modules = join(projectWith("next-16"), "node_modules")
        // Its own installation of the package would replace the layout of `manager`.
        const filter = (path) => !/^@?ipc-mutex$/.test(relative(modules, path))
        cpSync(modules, join(built, "node_modules"), { recursive: true, verbatimSymlinks: true, filter })
        for (const part of [ "app", "locks.js" ])
            cpSync(join(root, "examples/nextjs", part), join(built, part), { recursive: true })
        assert.doesNotMatch(run("unset REDIS_URL; NEXT_TELEMETRY_DISABLED=1 node_modules/.bin/next build", built), /warning/i)
        renameSync(join(built, ".next/standalone"), alone)
        rmSync(built, { recursive: true })
        const env = { HOSTNAME: "127.0.0.1", PORT: String(await takePort()), IPC_MUTEX_NATIVE: undefined, REDIS_URL: "spm:" }
        const server = await startChild(t, join(alone, "server.js"), [], { env })
        await waitFor(() => server.stdout.includes("Ready"), { timeout: 120_000, what: "Next.js to listen" })
        const response = await fetch(`http://${env.HOSTNAME}:${env.PORT}/cart`, { method: "POST" })
        assert.equal(await response.text(), "saved", server.stderr)
    })

test("a single executable without the binary names IPC_MUTEX_NATIVE, with which it runs", () => {
    const path = project("npm"), id = platform.platformId()
    run(`bun build main.cjs --compile --outfile=single; mv node_modules/@ipc-mutex/${id}/${binaryName(id)} addon.node; rm -r node_modules`, path)
    assert.match(run("./single || true", path), /For a single executable, ship the .node file, and set IPC_MUTEX_NATIVE/)
    assert.match(run("IPC_MUTEX_NATIVE=addon.node ./single", path), /^exclusive$/m)
})
