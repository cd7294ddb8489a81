// Lets the conformance suite test an installed package in place of this clone.
import { cpSync, writeFileSync } from "node:fs"
import { join } from "node:path"

/** Copies the suite into the project at `path`, which has ipc-mutex installed. */
export function addSuite (path) {
    for (const part of [ "conformance", "support" ])
        cpSync(new URL(`../${part}`, import.meta.url), join(path, "__test__", part), { recursive: true })
    // What the suite loads by path is the installed package.
    writeFileSync(join(path, "index.mjs"), "export * from \"ipc-mutex\"\nexport { default } from \"ipc-mutex\"\n")
    writeFileSync(join(path, "index.js"), "module.exports = require(\"ipc-mutex\")\n")
}
