// For tests that start the package as another user, who may be unable to enter the folder of the clone or of Node.js.
import { execFileSync } from "node:child_process"
import { cpSync, mkdtempSync, readdirSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { basename, dirname, join } from "node:path"
import { fileURLToPath } from "node:url"

const root = fileURLToPath(new URL("../..", import.meta.url))

/**
 * Copies the package and Node.js to a folder that every user can read, until test `t` ends.
 * @param {...string} tests folders of __test__/ to copy too
 * @returns {{ folder: string, node: string, env: Record<string, string> }}
 */
export function readableCopy (t, ...tests) {
    const folder = mkdtempSync(join(tmpdir(), "ipc-mutex-copy-"))
    t.after(() => rmSync(folder, { recursive: true, force: true }))
    const copy = (from, to = basename(from)) => {
        cpSync(from, join(folder, to), { recursive: true, dereference: true })
        return join(folder, to)
    }
    for (const name of [ "package.json", "index.js", "index.mjs", "bin", "lib", ...readdirSync(root).filter((each) => each.endsWith(".node")) ])
        copy(join(root, name))
    for (const path of tests.map((name) => `__test__/${name}`))
        copy(join(root, path), path)
    const node = copy(process.execPath, "node/bin/node"), prefix = dirname(dirname(process.execPath))
    // Builds such as conda-forge's find their libraries in ../lib.
    for (const library of process.report.getReport().sharedObjects.filter((path) => join(path, "..") === join(prefix, "lib") && prefix !== "/usr"))
        copy(library, `node/lib/${basename(library)}`)
    const { IPC_MUTEX_NATIVE: addon } = process.env
    // Such a build also reads an openssl.cnf in its own folder.
    const env = { NODE_EXTRA_CA_CERTS: undefined, OPENSSL_CONF: "/dev/null", IPC_MUTEX_NATIVE: addon && copy(addon) }
    execFileSync("chmod", [ "-R", "a+rX", folder ])
    return { folder, node, env }
}
