// What JavaScript declares about the addon, compared with the addon.
import { test } from "node:test"
import assert from "node:assert/strict"
import { readFileSync, readdirSync } from "node:fs"
import codes from "../../lib/addon/codes.js"
import native from "../../lib/addon/native.js"

const lib = new URL("../../lib/", import.meta.url)
const declarations = readFileSync(new URL("addon/native.d.ts", lib), "utf8")

/** The members of these interfaces in native.d.ts. */
const declared = (...names) => names.flatMap((name) => declarations.split(`interface ${name} {`)[1].split(/^ {4}\}/m)[0].match(/(?<=^ {8})\w+/gm))

const sources = (folder) => readdirSync(folder, { withFileTypes: true }).flatMap((entry) =>
    entry.isDirectory() ? sources(new URL(`${entry.name}/`, folder)) : entry.name.endsWith(".js") ? readFileSync(new URL(entry.name, folder), "utf8") : [])

test("native.d.ts declares exactly the addon's functions", () => {
    assert.deepEqual(Object.keys(native).sort(), declared("Portable", process.platform === "win32" ? "Windows" : "Unix").sort())
})

test("lib/ uses only names that native.d.ts declares", () => {
    const known = declared("Portable", "Unix", "Windows", "Attached")
    const used = sources(lib).flatMap((text) => text.match(/(?<=\bnative\.)(?!js\b|d\.ts)[a-z]\w+/g) ?? [])
    assert.ok(used.includes("localOpen"))
    assert.deepEqual(used.filter((name) => !known.includes(name)), [])
})

test("codes.js has the addon's numbers", () => {
    assert.deepEqual(Object.fromEntries(Object.entries(codes).filter(([ , value ]) => typeof value === "object")), native.codes())
})
