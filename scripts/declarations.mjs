// Writes lib/addon/generated.d.ts, the declarations of the addon's #[napi] functions:
//   node scripts/declarations.mjs [--check]
// --check writes nothing, and fails if the file is out of date.
// napi-derive lists the declarations during each build, in the folder that build.rs names. So after `npm run build:debug` nothing is compiled here.
import { execFileSync } from "node:child_process"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { parseArgs } from "node:util"
import { addonArguments, cargoEnvironment, root } from "./cargo.mjs"

const FILE = "lib/addon/generated.d.ts"
const HEADER = "// Generated from src/binding/ by `node scripts/declarations.mjs`. Do not edit.\n"

const { values: options } = parseArgs({ options: { check: { type: "boolean" } } })

const jsonLines = (text) => text.split("\n").filter((line) => line.startsWith("{")).map((line) => JSON.parse(line))

/** Builds the addon, and returns what napi-derive has listed: `{ kind, name, def, js_doc }` for each item. */
function definitions () {
    const args = [ "build", ...addonArguments("dev") ]
    const settings = { cwd: root, env: cargoEnvironment(), stdio: [ "ignore", "pipe", "inherit" ], encoding: "utf8", maxBuffer: 1 << 28 }
    const output = execFileSync("cargo", args, settings)
    const [ , folder ] = jsonLines(output).flatMap((message) => message.env ?? []).find(([ name ]) => name === "NAPI_TYPE_DEF_TMP_FOLDER")
    return jsonLines(readFileSync(join(folder, "ipc-mutex"), "utf8"))
}

function declaration ({ kind, name, def, js_doc: comment }) {
    switch (kind) {
        case "fn":        return `${comment}export declare ${def.trim()}\n`
        case "interface": return `${comment}export interface ${name} {\n${def.replace(/^/gm, "    ")}\n}\n`
        default:          throw new Error(`cannot declare ${name}: add the kind "${kind}" to scripts/declarations.mjs`)
    }
}

function generate () {
    // An editor that expands the macros again appends to the list; the last entry of a name is the current one.
    const byName = new Map(definitions().map((definition) => [ definition.name, definition ]))
    return [ HEADER, ...[ ...byName.keys() ].sort().map((name) => declaration(byName.get(name))) ].join("\n")
}

if (process.platform === "win32") {
    console.log(`${FILE} describes the addon for Unix, and cannot be generated or checked on Windows`)
    process.exitCode = options.check ? 0 : 1
}
else if (!options.check)
    writeFileSync(join(root, FILE), generate())
else if (readFileSync(join(root, FILE), "utf8") !== generate()) {
    console.error(`${FILE} is out of date: run node scripts/declarations.mjs`)
    process.exitCode = 1
}
