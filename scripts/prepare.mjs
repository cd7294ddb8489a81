// The "prepare" script. Builds the addon if a package manager has cloned the repository to install it as a dependency: no platform package
// belongs to a commit. Does nothing in a developer's clone.
import { spawnSync } from "node:child_process"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { root } from "./cargo.mjs"
import { binaryName } from "./platforms.mjs"

/** Where npm, pnpm and Yarn 1 put that clone. They have no documented way to tell a script why it runs. */
const TEMPORARY_CLONES = [ /\/tmp\/git-clone[^/]+$/, /\/tmp\/_tmp_[^/]+$/, /\/\.tmp\/[^/]+\.prepare$/ ]

/** The package manager packs the clone next, and takes only what "files" names. */
function includeBinary () {
    const file = join(root, "package.json")
    const manifest = JSON.parse(readFileSync(file, "utf8"))
    manifest.files = [ ...new Set([ ...manifest.files, binaryName("*") ]) ]
    writeFileSync(file, JSON.stringify(manifest, null, 4) + "\n")
}

if (TEMPORARY_CLONES.some((pattern) => pattern.test(root.replaceAll("\\", "/")))) {
    includeBinary()
    // npm runs this script twice.
    process.exitCode = spawnSync(process.execPath, [ join(root, "scripts/build.mjs"), "--if-needed" ], { stdio: "inherit" }).status ?? 1
}
