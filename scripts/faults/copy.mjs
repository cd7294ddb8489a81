// The copy of the project in which faults are planted. It stays in target/faults/, so that a second run compiles only what has changed.
import { execFileSync } from "node:child_process"
import { copyFileSync, cpSync, existsSync, mkdirSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs"
import { dirname, join, relative, resolve } from "node:path"
import { platformId } from "../../lib/addon/platform.js"
import { addonArguments, cargoEnvironment, root } from "../cargo.mjs"
import { binaryName } from "../platforms.mjs"

const TARGET = resolve(root, process.env.CARGO_TARGET_DIR ?? "target"), ADDON = binaryName(platformId())

/** Hidden, so that a plain `node --test` does not find its tests. They import packages from the project's own node_modules. */
export const COPY = join(root, "target", "faults", ".project")

/** Apart from the ordinary builds, or cargo would take a broken build for one of the real sources, which are older. */
const BUILDS = join(TARGET, "faults", "builds")

/**
 * Brings the copy up to date. A file that is right already keeps its time.
 * @param {Map<string, string>} changed files with another text than the project's
 */
export function update (changed) {
    const listed = execFileSync("git", [ "ls-files", "-z", "--cached", "--others", "--exclude-standard" ], { cwd: root, encoding: "utf8" })
    const files = listed.split("\0").filter((file) => statSync(join(root, file), { throwIfNoEntry: false })?.isFile())
    for (const file of files)
        write(file, changed.get(file))
    const wanted = new Set(files.map((file) => join(COPY, file)))
    for (const entry of readdirSync(COPY, { recursive: true, withFileTypes: true }))
        if (entry.isFile() && !wanted.has(join(entry.parentPath, entry.name)))
            rmSync(join(entry.parentPath, entry.name))
}

function write (file, text) {
    const source = join(root, file), path = join(COPY, file), bytes = text === undefined ? readFileSync(source) : Buffer.from(text)
    if (existsSync(path) && readFileSync(path).equals(bytes))
        return
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, bytes, { mode: statSync(source).mode })
}

/**
 * Replaces files of the copy for a while.
 * @param {Map<string, string>} texts by file
 * @returns {DisposableStack} puts them back
 */
export function replace (texts) {
    const restoration = new DisposableStack()
    for (const [ file, text ] of texts) {
        const path = join(COPY, file)
        restoration.adopt(readFileSync(path), (original) => writeFileSync(path, original))
        writeFileSync(path, text)
    }
    return restoration
}

/** Gives the copy the project's own addon. */
export function borrowAddon () {
    if (!process.env.IPC_MUTEX_NATIVE)
        execFileSync(process.execPath, [ "scripts/build.mjs", "--dev", "--if-needed" ], { cwd: root, stdio: "inherit" })
    copyFileSync(process.env.IPC_MUTEX_NATIVE || join(root, ADDON), join(COPY, ADDON))
}

/**
 * Builds the copy's addon and the unit tests of some crates. The first build starts from a copy of the ordinary one, which has the foreign crates.
 * @param {string[]} crates folders such as `crates/local`
 * @returns {Map<string, string>} the program with the unit tests, by the crate's folder
 */
export function build (crates) {
    if (!existsSync(BUILDS) && existsSync(join(TARGET, "debug")))
        cpSync(join(TARGET, "debug"), join(BUILDS, "debug"), { recursive: true, preserveTimestamps: true })
    const packages = crates.flatMap((folder) => [ "--package", folder.replace("crates/", "ipc-mutex-") ])
    // A wrapper such as clippy would only cost time.
    const env = { ...cargoEnvironment(), CARGO_TARGET_DIR: BUILDS, CARGO_INCREMENTAL: "0", RUSTC_WORKSPACE_WRAPPER: undefined }
    const output = execFileSync("cargo", [ "build", ...addonArguments("dev"), ...packages, "--tests" ],
        { cwd: COPY, env, encoding: "utf8", stdio: [ "ignore", "pipe", "inherit" ], maxBuffer: 1 << 28 })
    const artifacts = output.split("\n").filter((line) => line.startsWith("{")).map((line) => JSON.parse(line)).filter(({ filenames }) => filenames)
    const addon = artifacts.find(({ target, profile }) => target.name === "ipc_mutex" && !profile.test)
    copyFileSync(addon.filenames.find((file) => /\.(so|dylib|dll)$/.test(file)), join(COPY, ADDON))
    const unitTests = artifacts.filter(({ target, profile }) => profile.test && target.kind.includes("lib"))
    return new Map(unitTests.map(({ manifest_path: manifest, executable }) => [ relative(COPY, dirname(manifest)), executable ]))
}
