// The "prepare" and "prepack" scripts. Builds the addon if a package manager has cloned the repository to install it as a dependency: no platform
// package belongs to a commit. Does nothing at `npm install` or `npm pack` in a developer's clone or in a source archive.
// Package managers have no documented way to tell a script why it runs, so each has a sign of its own here.
import { spawnSync } from "node:child_process"
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { bundle, canBundle } from "./bundle.mjs"
import { root } from "./cargo.mjs"
import { GIT_SCRIPTS, withoutScripts } from "./manifest.mjs"
import { binaryName } from "./platforms.mjs"

const { env } = process
/** npm lists the git dependencies that it is preparing, to detect cycles. */
const byNpm = Boolean(env._PACOTE_NO_PREPARE_)
/** pnpm calls `npm run prepack` in its clone. For a tarball, the command is `pack` or `publish`. */
const byPnpm = env.npm_lifecycle_event === "prepack" && [ "run", "run-script" ].includes(env.npm_command)
/** Bun notes the commit in this file. */
const byBun = existsSync(join(root, ".bun-tag"))
/** Yarn 1 gives no sign but the folder of its clone. */
const byYarn = /\/\.tmp\/[^/]+\.prepare$/.test(root.replaceAll("\\", "/"))
/**
 * Bundling overwrites sources, so it needs the proof that npm has made this clone in its cache. A developer's clone inherits npm's sign
 * if another git dependency names it by its path. The sign of pnpm fits `npm run prepack` in any clone, and Bun installs no esbuild.
 */
const isNpmClone = byNpm && /\/_cacache\/tmp\/git-clone[^/]+$/.test(root.replaceAll("\\", "/"))

/** The package manager packs the clone next, and takes only what "files" names: the binary must be there, and scripts/ is not. */
function writeManifest () {
    const file = join(root, "package.json")
    const manifest = JSON.parse(readFileSync(file, "utf8"))
    manifest.files = [ ...new Set([ ...manifest.files, binaryName("*") ]) ]
    writeFileSync(file, JSON.stringify(withoutScripts(manifest, GIT_SCRIPTS), null, 4) + "\n")
}

function build () {
    process.exitCode = spawnSync(process.execPath, [ join(root, "scripts/build.mjs"), "--quick", "--if-needed" ], { stdio: "inherit" }).status ?? 1
}

if (byBun) {
    build()
    // Bun packs nothing: this folder stays in the user's node_modules.
    rmSync(join(root, "target"), { recursive: true, force: true })
}
else if (byNpm || byPnpm || byYarn) {
    writeManifest()
    build()
    if (isNpmClone && canBundle())
        bundle(root)
}
