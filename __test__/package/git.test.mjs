// npm install git+file://<clone>. A stand-in for cargo names a small file: a release build takes minutes, and npm is slow to compress a debug build.
// time limit: 600 s
import assert from "node:assert/strict"
import { execFileSync, spawnSync } from "node:child_process"
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { createRequire } from "node:module"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { after, before, describe, test } from "node:test"
import { pathToFileURL } from "node:url"
import { root } from "../../scripts/cargo.mjs"
import { binaryName } from "../../scripts/platforms.mjs"

const require = createRequire(import.meta.url)
const { platformId } = require("../../lib/addon/platform.js")

describe("the repository", () => {
    let folder, clone

    before(() => {
        folder = mkdtempSync(join(tmpdir(), "ipc-mutex-git-"))
        clone = join(folder, "clone")
        const rust = [ "src/lib.rs", "crates/core/Cargo.toml", "Cargo.toml", "Cargo.lock", "build.rs" ]
        for (const part of [ "index.js", "index.mjs", "lib", "bin", "scripts", ...rust, ".gitignore", ".npmrc" ])
            cpSync(join(root, part), join(clone, part), { recursive: true })
        // npm would fetch the development dependencies. Every clone is below this folder, and so finds the only one that is needed.
        mkdirSync(join(folder, "node_modules"))
        symlinkSync(join(root, "node_modules/esbuild"), join(folder, "node_modules/esbuild"), "junction")
        writeFileSync(join(clone, "package.json"), JSON.stringify({ ...require("../../package.json"), devDependencies: undefined }))
        for (const args of [ [ "init" ], [ "add", "." ], [ "-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "-m", "test" ] ])
            execFileSync("git", args, { cwd: clone, stdio: "pipe", env: { PATH: process.env.PATH, HOME: folder } })
    })

    after(() => rmSync(folder, { recursive: true, force: true }))

    /** An empty project, whose commands find a cargo only in its folder "tools". */
    function project (name) {
        const path = join(folder, name), tools = join(path, "tools")
        mkdirSync(tools, { recursive: true })
        writeFileSync(join(path, "package.json"), "{}")
        symlinkSync(process.execPath, join(tools, "node"))
        // The last four are for the shell scripts of git.
        for (const tool of [ "npm", "git", "sh", "basename", "dirname", "sed", "uname" ])
            symlinkSync(execFileSync("sh", [ "-c", `command -v ${tool}` ], { encoding: "utf8" }).trim(), join(tools, tool))
        const env = {
            PATH: tools, HOME: path,
            npm_config_offline: "true", npm_config_update_notifier: "false", npm_config_allow_git: "all", npm_config_prefix: join(path, "global")
        }
        return { path, tools, run: (program, args, cwd = path) => spawnSync(program, args, { cwd, env, encoding: "utf8" }) }
    }

    function projectWithRust (name) {
        const { path, tools, run } = project(name)
        const library = join(path, "libipc_mutex.so")
        writeFileSync(library, "built by cargo")
        const artifact = JSON.stringify({ reason: "compiler-artifact", target: { name: "ipc_mutex" }, filenames: [ library ] })
        writeFileSync(join(tools, "cargo"), `#!/bin/sh\necho "$@" >> "$HOME/calls"\necho '${artifact}'\n`, { mode: 0o755 })
        return { path, run }
    }

    /** Copies the sources into `path`, without git's files. */
    function unpack (path) {
        const sources = join(path, "sources")
        cpSync(clone, sources, { recursive: true, filter: (file) => file !== join(clone, ".git") })
        return sources
    }

    test("installed by the README's command, builds the addon once and locks", () => {
        const { path, run } = projectWithRust("my-app")
        const [ command ] = readFileSync(join(root, "README.md"), "utf8").match(/^npm install .*git\+file.*/m)
        const installed = run("sh", [ "-c", command ], clone)
        assert.equal(installed.status, 0, installed.stderr)
        assert.equal(readFileSync(join(path, "calls"), "utf8").match(/^build .*--profile quick/gm).length, 1)
        const addon = join(path, "node_modules/ipc-mutex", binaryName(platformId()))
        assert.equal(readFileSync(addon, "utf8"), "built by cargo")
        assert.match(readFileSync(join(path, "node_modules/ipc-mutex/index.js"), "utf8"), /lib\/bundles/)
        const { scripts } = require(join(path, "node_modules/ipc-mutex/package.json"))
        assert.deepEqual(Object.keys(scripts), [ "prepare", "prepack" ])
        for (const script of Object.keys(scripts))
            assert.equal(run("npm", [ "run", script ], join(path, "node_modules/ipc-mutex")).status, 0, script)
        cpSync(join(root, binaryName(platformId())), addon)
        const used = run("node", [ "-e", "new (require('ipc-mutex').LockManager)('spm:').withLock('job', (lock) => console.log(lock.name))" ])
        assert.equal(used.stdout, "job\n", used.stderr)
    })

    test("installed by its git URL without Rust, fails and says so", () => {
        const { path, run } = project("without-rust")
        const { status, stderr } = run("npm", [ "install", `git+${pathToFileURL(clone)}` ])
        assert.notEqual(status, 0)
        assert.match(stderr, /cargo was not found: ipc-mutex needs a Rust toolchain/)
        assert.equal(existsSync(join(path, "node_modules/ipc-mutex")), false)
    })

    test("builds and changes nothing at npm install in a clone", () => {
        const { run } = project("developer")
        const { status, stderr } = run("npm", [ "install", "--no-package-lock" ], clone)
        assert.equal(status, 0, stderr)
        assert.equal(run("git", [ "diff", "--quiet" ], clone).status, 0)
    })

    /** A further clone in `path`, and a function that lists what has changed in it since. */
    function cloneInto (path, run) {
        assert.equal(run("git", [ "clone", "--quiet", clone, "own" ]).status, 0)
        const own = join(path, "own")
        return { own, changes: () => run("git", [ "status", "--porcelain" ], own).stdout }
    }

    test("changes no source at npm pack, npm link or an install by its path", () => {
        const { path, run } = project("by-path"), { own, changes } = cloneInto(path, run)
        mkdirSync(join(path, "global/lib"), { recursive: true })
        for (const [ cwd, ...args ] of [
            [ own, "pack" ], [ path, "pack", own ], [ own, "link" ], [ path, "install", own ], [ path, "install", "--install-links", own ]
        ]) {
            const { status, stderr } = run("npm", [ ...args, "--no-package-lock" ], cwd)
            assert.deepEqual([ status, changes() ], [ 0, "" ], `npm ${args.join(" ")}\n${stderr}`)
        }
    })

    test("is not bundled in a developer's clone that has the sign of a package manager", () => {
        const { path, run } = projectWithRust("signs"), { own, changes } = cloneInto(path, run)
        // npm passes its sign to the scripts of all that a git dependency installs, also by path.
        for (const command of [ "_PACOTE_NO_PREPARE_=git+file:///other npm run prepare", "npm run prepack" ]) {
            const { status, stderr } = run("sh", [ "-c", command ], own)
            assert.deepEqual([ status, changes() ], [ 0, " M package.json\n" ], stderr)
        }
    })

    test("builds and changes nothing at npm install and npm pack in a source archive", () => {
        const { path, run } = project("archive"), sources = unpack(path)
        for (const command of [ "install", "pack" ]) {
            const { status, stderr } = run("npm", [ command ], sources)
            assert.equal(status, 0, stderr)
        }
        assert.equal(readFileSync(join(sources, "package.json"), "utf8"), readFileSync(join(clone, "package.json"), "utf8"))
    })

    test("prepared with the command of pnpm, builds the addon and lists it for packing", () => {
        const { path, run } = projectWithRust("pnpm"), sources = unpack(path)
        const { status, stderr } = run("npm", [ "run", "prepack" ], sources)
        assert.equal(status, 0, stderr)
        assert.ok(existsSync(join(sources, binaryName(platformId()))))
        assert.ok(require(join(sources, "package.json")).files.includes(binaryName("*")))
    })

    test("prepared in a folder that Bun has tagged, builds the addon and removes cargo's files", () => {
        const { path, run } = projectWithRust("bun"), sources = unpack(path)
        writeFileSync(join(sources, ".bun-tag"), "")
        mkdirSync(join(sources, "target"))
        const { status, stderr } = run("npm", [ "run", "prepare" ], sources)
        assert.equal(status, 0, stderr)
        assert.ok(existsSync(join(sources, binaryName(platformId()))))
        assert.equal(existsSync(join(sources, "target")), false)
    })
})
