// All planted faults, and the text that each gives to the files it changes.
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { compileFunction } from "node:vm"
import { root } from "../cargo.mjs"
import * as javascript from "./javascript.mjs"
import * as rust from "./rust.mjs"

/**
 * Paths start at the top folder.
 * @typedef {object} Fault
 * @property {string} name
 * @property {Array<[ file: string, old: string, changed: string ]>} changes `old` must stand exactly once in the file
 * @property {Array<[ file: string, title: string ]>} tests each must fail. `title` is a part of a title, or of the name of a unit test in Rust
 */

/** The variable that names the fault which is switched on in the Rust code. */
export const SWITCH = "IPC_MUTEX_BROKEN"

const READ_SWITCH = `pub fn broken(name: &str) -> bool {
    static CHOSEN: std::sync::OnceLock<String> = std::sync::OnceLock::new();
    CHOSEN.get_or_init(|| std::env::var("${SWITCH}").unwrap_or_default()) == name
}
`

/** @type {Fault[]} */
export const IN_JAVASCRIPT = Object.values(javascript).flat()
/** @type {Fault[]} */
export const IN_RUST = Object.values(rust).flat()

/**
 * The files that `faults` change together, each with its new text. Throws if a change does not fit the code, or gives invalid JavaScript.
 * @param {Fault[]} faults
 * @param {string} [folder] that has the files as they are without the faults
 * @returns {Map<string, string>}
 */
export function planted (faults, folder = root) {
    const texts = new Map()
    for (const { name, changes } of faults)
        for (const [ file, old, changed ] of changes) {
            const parts = (texts.get(file) ?? readFileSync(join(folder, file), "utf8")).split(old)
            if (parts.length !== 2)
                throw new Error(`the fault "${name}" does not fit: ${file} has ${JSON.stringify(old)} ${parts.length - 1} times`)
            texts.set(file, parts.join(changed.replaceAll("BROKEN", () => `ipc_mutex_core::broken(${JSON.stringify(name)})`)))
        }
    for (const [ filename, text ] of texts)
        if (filename.endsWith(".js"))
            compileFunction(text, [], { filename })
    return texts
}

/** The files of the build that has all faults of the Rust code behind `SWITCH`. */
export function plantedInRust () {
    const texts = planted(IN_RUST), core = "crates/core/src/lib.rs"
    return texts.set(core, (texts.get(core) ?? readFileSync(join(root, core), "utf8")) + READ_SWITCH)
}
