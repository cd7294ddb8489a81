// Folders in which the packed package and a framework are installed. The lock files in <framework>-<version>/ pin all that it needs.
// The files of one run share one pack, and one installation of each project. Nothing outlives the run, so no test sees the package of earlier sources.
import {
    copyFileSync, cpSync, existsSync, linkSync, mkdirSync, mkdtempSync, readdirSync, readlinkSync, realpathSync, rmSync, symlinkSync, writeFileSync
} from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { after } from "node:test"
import platform from "../../lib/addon/platform.js"
import { root } from "../../scripts/cargo.mjs"
import { npm, pack } from "../../scripts/pack.mjs"
import { binaryName } from "../../scripts/platforms.mjs"
import { sharedFolder } from "../support/shared-folder.mjs"

const own = realpathSync(mkdtempSync(join(tmpdir(), "ipc-mutex-frameworks-")))
after(() => rmSync(own, { recursive: true, force: true }))
/** scripts/run-files.mjs sets the variable. A file that runs by itself shares nothing. */
const shared = realpathSync(process.env.IPC_MUTEX_TEST_SHARED ?? own)

/**
 * Returns this file's copy of a project. A test may add files anywhere, but must not write to those in node_modules, which are hard links.
 * @param {string} name such as "nestjs-12"
 */
export function projectWith (name) {
    const path = join(own, name)
    if (existsSync(path))
        return path
    const installed = sharedFolder(shared, `installed-${name}`, (folder) => install(name, folder))
    mkdirSync(path)
    for (const file of [ "package.json", "package-lock.json" ])
        copyFileSync(join(installed, file), join(path, file))
    linkTree(join(installed, "node_modules"), join(path, "node_modules"))
    return path
}

/** As in package/bundlers.test.mjs, the tarball has an empty file in place of the addon. */
function tarballs () {
    const folder = sharedFolder(shared, "tarballs", (draft) => {
        writeFileSync(join(draft, "placeholder"), "")
        pack(draft, join(draft, "placeholder"))
    })
    return readdirSync(folder).filter((file) => file.endsWith(".tgz")).map((file) => join(folder, file))
}

function install (name, path) {
    const id = platform.platformId()
    cpSync(join(root, "__test__/frameworks", name), path, { recursive: true })
    npm([ "install", "--no-audit", "--no-fund", "--ignore-scripts", "--prefer-offline", ...tarballs() ], path)
    cpSync(join(root, binaryName(id)), join(path, "node_modules", `@ipc-mutex/${id}`, binaryName(id)))
    if (!existsSync(join(path, "node_modules/@types/node"))) {
        mkdirSync(join(path, "node_modules/@types"), { recursive: true })
        symlinkSync(join(root, "node_modules/@types/node"), join(path, "node_modules/@types/node"))
    }
}

/** A symbolic link to the whole folder would not do: Node.js and the bundlers would see the packages outside the project. */
function linkTree (from, to) {
    mkdirSync(to)
    for (const entry of readdirSync(from, { withFileTypes: true })) {
        const source = join(from, entry.name), target = join(to, entry.name)
        if (entry.isDirectory())
            linkTree(source, target)
        else if (entry.isSymbolicLink())
            symlinkSync(readlinkSync(source), target)
        else
            linkSync(source, target)
    }
}
