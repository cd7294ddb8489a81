// Installs servers that Debian lacks from conda-forge into the tests' cache. Needs micromamba, but no root.
import { execFile } from "node:child_process"
import { existsSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { cacheFolder } from "./apt.mjs"

/** An environment contains its own path, so it cannot be renamed when it is whole. This file says that it is. */
const COMPLETE = ".complete"

const environment = (spec) => join(cacheFolder(), spec.replace("=", "-"))

/** The folder with the programs of `spec` ("package=version"), if it is installed. */
export function condaFolder (spec) {
    return existsSync(join(environment(spec), COMPLETE)) ? join(environment(spec), "bin") : undefined
}

/** Installs `spec`, and the packages `beside` into the same folder, with the program `micromamba`. Call it inside `alone()` of apt.mjs. */
export async function condaInstall (micromamba, spec, ...beside) {
    const folder = environment(spec)
    const attempt = () => {
        rmSync(folder, { recursive: true, force: true })
        const options = [ "--prefix", folder, "--quiet", "--yes", "--override-channels", "-c", "conda-forge" ]
        return promisify(execFile)(micromamba, [ "create", ...options, spec, ...beside ])
    }
    await attempt().catch(attempt)
    writeFileSync(join(folder, COMPLETE), "")
}
