// Which checks of the Rust code this machine's toolchain can make.
// Each version of Rust brings new warnings, so lint and format are judged only by the version that the workflows use.
import { spawnSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { requiresAll } from "../__test__/support/install.mjs"
import { root } from "./cargo.mjs"

const PROGRAMS = { clippy: "clippy-driver", rustfmt: "rustfmt" }

/** Undefined if the program fails, as rustup's stand-in for a missing component does. */
function versionOf (program) {
    const { status, stdout } = spawnSync(program, [ "--version" ], { cwd: root, encoding: "utf8" })
    return status === 0 ? stdout.split(/\s/)[1] : undefined
}

/**
 * Why the checks of a component are left out, or undefined if they run.
 * @param {keyof PROGRAMS} component
 */
export function whyNotWith (component) {
    const pinned = readFileSync(join(root, ".github/rust-version"), "utf8").trim(), version = versionOf("rustc")
    if (version !== pinned)
        return `lint and format count only on Rust ${pinned}, and this is ${version ?? "a machine without Rust"}`
    if (!requiresAll() && versionOf(PROGRAMS[component]) === undefined)
        return `needs ${component}: rustup component add ${component}`
    return undefined
}
